"""Runs cairnctl with a configuration file."""
import json

HOME_FILE = 'home/.config/cairn/cairnctl.yaml'


def write(t, settings, name=HOME_FILE, mode=0o600):
    """`settings` is the file's text, or a dict. Returns the absolute path."""
    path = t.dir / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(settings if isinstance(settings, str) else json.dumps(settings))
    path.chmod(mode)
    return path


def ctl(t, *args, env=None, name='cairnctl', prefix=(), **kw):
    """Runs the tool with the default search for the file, unless `env` sets CAIRNCTL_CONFIG."""
    variables = [f'{k}={v}' for k, v in {'HOME': t.dir / 'home', **(env or {})}.items()]
    return t.run([*prefix, 'env', '-u', 'CAIRNCTL_CONFIG', '-u', 'XDG_CONFIG_HOME', *variables, str(t.bin(name)), *args], **kw)


def fails(t, *args, **kw):
    out, err, rc = ctl(t, *args, ok=False, **kw)
    assert rc != 0 and out == '', (out, err, rc)
    return err


# Unquoted passwords that YAML takes for an alias, a tagged value or a key.
YAML_WITH_SECRET = ['password: *hunter2', 'password: !!int hunter2', 'password: &hunter2 [*hunter2]', 'password: {[hunter2]}',
                    'password: {{hunter2}}', '~: {password: hunter2}', '{password:hunter2}', '{password: a,hunter2}',
                    '{password: a,hunter2,hunter2}', 'password hunter2: a', 'backup-to: !!int s3://key:hunter2@bucket']
