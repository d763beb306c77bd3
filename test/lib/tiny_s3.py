"""An in-memory S3 server for end-to-end tests.  It records requests and can reject them, but checks no signatures:
test/interop/s3_test.py runs against real servers."""
import http.server
import ssl
import threading
import urllib.parse

from cairn_test import free_port

KEYS = {'AWS_ACCESS_KEY_ID': 'key', 'AWS_SECRET_ACCESS_KEY': 'secret'}


class Handler(http.server.BaseHTTPRequestHandler):
    """Implements GET, PUT, DELETE and object listing."""
    protocol_version = 'HTTP/1.1'

    def log_message(self, *args):
        pass

    def reply(self, status, body=b''):
        self.send_response(status)
        self.send_header('Content-Length', str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def listing(self, query):
        prefix, after = query.get('prefix', ''), query.get('start-after', '')
        names = sorted(n for n in list(self.server.objects) if n.startswith(prefix) and n > after)
        if 'delimiter' in query:
            common_prefixes = sorted({prefix + n[len(prefix):].split('/')[0] + '/' for n in names if '/' in n[len(prefix):]})
            rows = [f'<CommonPrefixes><Prefix>{f}</Prefix></CommonPrefixes>' for f in common_prefixes]
        else:
            rows = [f'<Contents><Key>{n}</Key><Size>{len(self.server.objects[n])}</Size></Contents>' for n in names]
        return f'<ListBucketResult><IsTruncated>false</IsTruncated>{"".join(rows)}</ListBucketResult>'.encode()

    def serve(self):
        url = urllib.parse.urlsplit(self.path)
        name = url.path.lstrip('/').partition('/')[2]
        body = self.rfile.read(int(self.headers.get('Content-Length', 0)))
        objects = self.server.objects
        self.server.requests.append((self.command, self.path, self.headers))
        if rejection := self.server.reject(self, body):
            self.reply(*rejection)
        elif self.command == 'PUT' and name in objects and 'If-None-Match' in self.headers:
            self.reply(412)
        elif self.command == 'PUT':
            objects[name] = body
            self.reply(200)
        elif self.command == 'DELETE':
            objects.pop(name, None)
            self.reply(204)
        elif not name:
            self.reply(200, self.listing(dict(urllib.parse.parse_qsl(url.query))))
        elif name in objects:
            self.reply(200, objects[name])
        else:
            self.reply(404, b'<Error><Code>NoSuchKey</Code></Error>')

    do_GET = do_PUT = do_DELETE = serve


class TinyS3(http.server.ThreadingHTTPServer):
    """A running server. `reject(handler, body)` may return (status, body) to override the response.

    `certs` is a directory from tools/certs.sh and enables HTTPS.
    """

    def __init__(self, t, certs=None):
        super().__init__(('127.0.0.1', free_port()), Handler)
        self.objects, self.requests = {}, []
        self.reject = lambda handler, body: None
        self.endpoint = f'http{"s" if certs else ""}://127.0.0.1:{self.server_port}'
        self.url = f's3://backups/prod?endpoint={self.endpoint}'
        if certs:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(certs / 'server.crt', certs / 'server.key')
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()
        t.at_end.append(self.shutdown)

    def handle_error(self, request, client_address):
        pass  # clients are killed in the middle of requests
