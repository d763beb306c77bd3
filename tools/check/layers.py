#!/usr/bin/env python3
"""make check: rejects includes that violate the layering described in docs/internals/architecture.md.

A module may include its own headers and those of modules that have a lower rank and are in its own or an earlier
layer of LAYERS. ONLY, NEVER, CLIENTS, RESTRICTED and PUBLIC add stricter rules. Prints each violation, and exits with 1 if there
is one.
"""
import pathlib
import re
import sys

LAYERS = {
    'common': {'base': 0, 'env': 1, 'wire': 1, 'metrics': 1, 'os': 2},
    'network': {'tls': 2, 'http': 2, 'grpc': 3, 'net': 4, 'client': 5, 'objstore': 5},
    'consensus': {'raft': 1, 'replica': 2, 'wal': 2, 'snap': 3},
    'store': {'bolt': 2, 'backend': 3, 'schema': 4, 'lease': 5, 'auth': 5, 'mvcc': 6},
    'member': {'usage': 2, 'health': 2, 'membership': 5, 'apply': 7, 'state_machine': 8, 'core': 9, 'driver': 10,
               'peer': 10, 'service': 11, 'httpapi': 12, 'integrity': 12, 'autopilot': 12, 'node': 13,
               'backup/datadir': 6, 'backup/repository': 7, 'backup/reader': 12, 'backup/uploader': 12,
               'rescue': 11, 'startup': 14, 'standby': 14, 'restore': 15},
    'server': {'tracing': 12, 'audit': 13, 'config': 14, 'certificates': 15, 'process': 16, 'proxy': 16},
    'tools': {'kube': 5, 'cli': 15, 'utl': 16, 'ctl': 17, 'ctl/backup': 18, 'ctl/doctor': 19, 'ctl/machine': 19, 'ctl/cluster': 20,
              'ctl/etcd': 21},
    'cmd': {'cmd/proxy': 22, 'cmd': 23},
}
RANK = {module: rank for modules in LAYERS.values() for module, rank in modules.items()}
LAYER_OF = {module: i for i, modules in enumerate(LAYERS.values()) for module in modules}
# Modules that may include only the listed modules.
ONLY = {'raft': {'base'}, 'replica': {'base', 'raft'}, 'base': set(), 'metrics': {'base'}, 'wire': {'base'}, 'kube': {'base'}}
# Modules that must not include the listed modules. The state machine receives an index, a term and bytes, and does not
# depend on their source.
NEVER = {'state_machine': {'replica', 'wal', 'snap', 'raft'},
         # A backup is read without a member.
         'backup/reader': {'apply', 'state_machine', 'core', 'driver', 'peer', 'service'}}
VALUES = {'raft/types.h'}  # headers with plain value types, exempt from NEVER
# Only these modules may include os. All others receive an env from their caller.
OS_USERS = {'audit', 'tracing', 'config', 'certificates', 'process', 'utl', 'ctl', 'cmd', 'os'}
# These parts of cairnctl are clients of any cluster. Of the layer `member`, they may include only the formats that a member sends.
CLIENTS = {'ctl', 'ctl/cluster', 'ctl/doctor', 'ctl/etcd'}
MEMBER_FORMATS = {'health/conditions.h', 'health/conditions.def', 'httpapi/json_in.h', 'httpapi/json_out.h', 'membership/join_list.h',
                  'membership/peer_body.h'}
# Headers that only the .c files of the listed modules may include. A header would pass the access on to its users.
RESTRICTED = {'core/components.h': {'core', 'driver'}}
# The only headers of a module that other modules may include. These headers may not include the module's other ones.
PUBLIC = {
    'autopilot': {'autopilot.h', 'protocol.h'},
    'backup/reader': {'fetch.h', 'restored_cluster.h'},
    'backup/uploader': {'agent.h', 'status.h'},
    'bolt': {'bolt.h', 'salvage.h', 'shrink.h', 'whole_file.h'},
    'integrity': {'db_resync.h', 'divergence_check.h', 'hash_check_runner.h', 'page_repair.h'},
    'startup': {'identity.h', 'inspect.h', 'startup.h'},
    'rescue': {'rescue.h'},
    'restore': {'manual_restore.h'},
}
# (module, header) pairs that are exempt from PUBLIC. A restore runs the startup's polls and staging beside the server.
FRIENDS = {('restore', 'startup/internal.h')}
PART = re.compile(r'^    struct \w+ (\w+); +/\* (\w+\.c) \*/$', re.M)
INCLUDE = re.compile(r'^\s*#\s*include\s+"([a-z0-9_/]+)/([^/"]+)"')


def check_part_ownership(root):
    """Reports files that access a part of their module's main struct that another file owns.

    In internal.h, a comment after each part names the owning file. The main struct is named after the module, and
    pointers to it are named with the module's first letter.
    """
    bad = []
    for header in sorted((root / 'src').rglob('internal.h')):
        owners = dict(PART.findall(header.read_text()))
        use = re.compile(rf'\b{header.parent.name[0]}->([a-z_]+)\b')
        for path in sorted(header.parent.glob('*.c')) if owners else ():
            for number, line in enumerate(path.read_text().splitlines(), 1):
                bad += [f'{path.relative_to(root)}:{number}: {part} belongs to {owners[part]}'
                        for part in use.findall(line) if owners.get(part, path.name) != path.name]
    return bad


def main():
    root = pathlib.Path(__file__).resolve().parents[2]
    bad = check_part_ownership(root)
    for path in sorted((root / 'src').rglob('*.[ch]')):
        parts = path.relative_to(root / 'src').parts[:-1]
        module = '/'.join(parts if parts[0] == 'cmd' else parts[1:])
        for number, line in enumerate(path.read_text().splitlines(), 1):
            m = INCLUDE.match(line)
            if not m or m.group(1) not in RANK:
                continue
            included, name = m.groups()
            location = f'{path.relative_to(root)}:{number}'
            for header, users in RESTRICTED.items():
                if f'"{header}"' in line and (module not in users or path.suffix != '.c'):
                    bad.append(f'{location}: only .c files of {sorted(users)} may include {header}')
            if included in PUBLIC and name.endswith('.h') and name not in PUBLIC[included] and \
                    (module != included or path.name in PUBLIC[module]) and (module, f'{included}/{name}') not in FRIENDS:
                bad.append(f'{location}: {included}/{name} is private; public are {sorted(PUBLIC[included])}')
            if included == module:
                continue
            if module in ONLY and included not in ONLY[module]:
                bad.append(f'{location}: {module} may include only {sorted(ONLY[module])}, not {included}')
            elif included in NEVER.get(module, ()) and not any(f'"{v}"' in line for v in VALUES):
                bad.append(f'{location}: {module} must not include {included}')
            elif LAYER_OF[included] > LAYER_OF[module]:
                bad.append(f'{location}: {module} includes {included}, which is in a higher layer')
            elif RANK[included] >= RANK[module]:
                bad.append(f'{location}: {module} ({RANK[module]}) includes {included} ({RANK[included]})')
            elif module in CLIENTS and included in LAYERS['member'] and f'{included}/{name}' not in MEMBER_FORMATS:
                bad.append(f"{location}: only ctl/machine and ctl/backup may include a member's internals")
            elif included == 'os' and module.split('/')[0] not in OS_USERS:
                bad.append(f'{location}: only {sorted(OS_USERS)} may include os')
    print('\n'.join(bad) if bad else 'layers: ok')
    return 1 if bad else 0


if __name__ == '__main__':
    sys.exit(main())
