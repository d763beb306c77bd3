"""Runs the transcripts of docs/get-started/recovery-examples.md on the cluster of `cairnctl install`, under kube-apiserver and its controllers.

`pytest -s` prints the complete output.
"""
import re

import conda
from cairn_test import ROOT, until
from control_plane import ApiServer, ControllerManager, apiserver_program
from installed import Background, Installed

NUMBER = r'\b[0-9a-f]{12,16}\b|\d+(?:\.\d+)?'


def transcripts():
    """Returns a list of (machine, command, output) for each `text` block."""
    blocks = re.findall(r'```text\n(.*?)```', (ROOT / 'docs/get-started/recovery-examples.md').read_text(), re.S)
    return [re.findall(r'^(\w+)[#$] (.*)\n((?:(?!\w+[#$] ).*\n)*)', block, re.M) for block in blocks]


def assert_shown(shown, output):
    """The output may differ in numbers and spacing, and where the transcript has `...`."""
    print(output)
    shown, output = (' '.join(re.sub(NUMBER, '0', text).split()) for text in (shown, output))
    assert re.fullmatch('.*'.join(re.escape(part.strip()) for part in shown.split('...')), output), shown


def test_transcripts(t):
    apiserver_program(t)  # first, because the machines' network allows no download
    program = conda.kubernetes_tools(t.build) / 'kubectl'
    (restore, *rejoins), undelete = transcripts()
    r = Installed(t)
    r.start_all()
    with r.network():
        api = ApiServer.on_machines(r)
        controllers = ControllerManager(api, '*')

        def kubectl(args):
            return t.run([program, f'--kubeconfig={api.kubeconfig()}', '--cache-dir=cache', *args.split()])[0]

        def uids():
            return kubectl('-n prod get deploy,rs,pods,secrets -o jsonpath={.items[*].metadata.uid}').split()

        kubectl('create namespace prod')
        kubectl('-n prod create deployment web --image=web --replicas=3')
        kubectl('-n prod create secret generic password --from-literal=a=b')
        until('the pods exist', lambda: len(uids()) == 6)
        before = uids()
        for machine, command, shown in undelete:
            name, args = command.split(' ', 1)
            assert_shown(shown, kubectl(args) if name == 'kubectl' else r.at(machine, f'{command} 2>&1')[0])
        until('the objects are back', lambda: uids() == before)

        r.assert_equal()
        r.admin('cairnctl snapshot save snapshot.db')
        kubectl('delete namespace prod')
        controllers.stop()  # as the command says; otherwise the garbage collector deletes the restored pods
        run = Background(r, *restore[:2])
        cluster_id = run.expect(r'cairnctl rejoin (\w+)\n')[1]
        for machine, command, shown in rejoins:
            assert_shown(shown, r.at(machine, f'{re.sub(NUMBER, cluster_id, command)} 2>&1')[0])
        assert_shown(restore[2], run.wait().removesuffix('exit 0\n'))
        until('the apiserver serves again', lambda: api.call('GET', '/api/v1/namespaces/prod')[0] == 200)
        ControllerManager(api, '*')
        kubectl('create deployment probe --image=web')
        until('the controllers work', lambda: kubectl('get pods -o name'))
        kubectl('delete deployment probe --cascade=foreground')  # waits for the garbage collector
        assert uids() == before
