# SPDX-License-Identifier: Apache-2.0
"""Usage: server.py PORT CREDENTIALS [CERTIFICATE KEY]

Runs moto's S3 server with one user and the bucket "backups". Signatures are verified, except for the requests that
create the user and the bucket. Prints "ready" after writing the credentials file.
"""
import json
import os
import sys
import threading
import urllib.parse

OPEN_REQUESTS = 4
os.environ['INITIAL_NO_AUTH_ACTION_COUNT'] = str(OPEN_REQUESTS)

import boto3
from moto.iam import access_control
from moto.moto_server.werkzeug_app import DomainDispatcherApplication, create_backend_app
from werkzeug.serving import WSGIRequestHandler, make_server


def reencode_query(path):
    """Restores the percent-encoding of query values.

    moto 5.2 verifies the signature against the decoded query, so it rejects even boto3's requests if a value
    contains '/'.
    """
    resource, _, query = path.partition('?')
    pairs = [pair.partition('=') for pair in query.split('&') if pair]
    values = [f'{k}={urllib.parse.quote(urllib.parse.unquote(v), safe="-_.~")}' for k, _, v in pairs]
    return resource + ('?' + '&'.join(values) if values else '')


def patch():
    make = access_control.IAMRequestBase._create_aws_request

    def create_request(self):
        self._path = reencode_query(self._path)
        return make(self)
    access_control.IAMRequestBase._create_aws_request = create_request


def main():
    port, credentials, tls = int(sys.argv[1]), sys.argv[2], tuple(sys.argv[3:5])
    patch()
    WSGIRequestHandler.protocol_version = 'HTTP/1.1'  # enables keep-alive
    server = make_server('127.0.0.1', port, DomainDispatcherApplication(create_backend_app), threaded=True,
                         ssl_context=tls or None)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    known = {'endpoint_url': f'http{"s" if tls else ""}://127.0.0.1:{port}', 'region_name': 'us-east-1',
             'aws_access_key_id': 'x', 'aws_secret_access_key': 'x', 'verify': False}
    iam, s3 = boto3.client('iam', **known), boto3.client('s3', **known)
    iam.create_user(UserName='cairn')
    key = iam.create_access_key(UserName='cairn')['AccessKey']
    allow = {'Version': '2012-10-17', 'Statement': [{'Effect': 'Allow', 'Action': 's3:*', 'Resource': '*'}]}
    iam.put_user_policy(UserName='cairn', PolicyName='backups', PolicyDocument=json.dumps(allow))
    s3.create_bucket(Bucket='backups')
    with open(credentials, 'w', encoding='ascii') as f:
        f.write(f'[default]\naws_access_key_id = {key["AccessKeyId"]}\n'
                f'aws_secret_access_key = {key["SecretAccessKey"]}\n')
    print('ready', flush=True)
    threading.Event().wait()


if __name__ == '__main__':
    main()
