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
    disable_nagle_algorithm = True

    def log_message(self, *args):
        pass

    def reply(self, status, body=b''):
        self.send_response(status)
        self.send_header('Content-Length', str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def rows(self, query):
        """Returns (name, XML) for each object and common prefix that matches the query, in the server's order."""
        prefix, rows = query.get('prefix', ''), {}
        after = query.get('continuation-token', query.get('start-after', ''))
        objects, skipped = list(self.server.objects.copy().items()), ''
        if self.server.sorts:
            objects, skipped = sorted(objects), after
        for name, body in objects:
            if not name.startswith(prefix) or name <= skipped:
                continue
            if 'delimiter' in query and '/' in name[len(prefix):]:
                name = name[:name.index('/', len(prefix)) + 1]
                rows[name] = f'<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>'
            else:
                rows[name] = f'<Contents><Key>{name}</Key><Size>{len(body)}</Size></Contents>'
        if not self.server.sorts:
            return list(rows.items())[list(rows).index(after) + 1 if after in rows else 0:]
        return [row for row in rows.items() if row[0] != query.get('continuation-token')]

    def listing(self, query):
        rows = self.rows({k: v for k, v in query.items() if k not in self.server.ignored_parameters})
        page = rows[:self.server.page_size]
        head = '<IsTruncated>false</IsTruncated>'
        if len(page) < len(rows):
            token = 'NextMarker' if 'list-type' in self.server.ignored_parameters else 'NextContinuationToken'
            head = f'<IsTruncated>true</IsTruncated><{token}>{page[-1][0]}</{token}>'
        return self.server.edit_listing(f'<ListBucketResult>{head}{"".join(xml for _, xml in page)}</ListBucketResult>').encode()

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
        elif name in self.server.archived:
            self.reply(403, b"<Error><Code>InvalidObjectState</Code>"
                            b"<Message>The operation is not valid for the object's storage class</Message></Error>")
        elif name in objects:
            self.reply(200, objects[name])
        else:
            self.reply(404, b'<Error><Code>NoSuchKey</Code></Error>')

    do_GET = do_PUT = do_DELETE = serve


class TinyS3(http.server.ThreadingHTTPServer):
    """A running server. `reject(handler, body)` may return (status, body) to override the response.

    A listing has `page_size` names per page, ignores the query parameters in `ignored_parameters`, and is passed through
    `edit_listing(xml)`. Unless the server `sorts`, it lists like `rclone serve s3`: in upload order, and from the position of
    start-after if that name exists. Objects whose names are in `archived` cannot be read.

    `certs` is a directory from tools/setup/certs.sh and enables HTTPS.
    """
    request_queue_size = 128

    def __init__(self, t, certs=None, host='127.0.0.1'):
        super().__init__((host, free_port()), Handler)
        self.objects, self.requests = {}, []
        self.sorts, self.archived = True, set()
        self.reject = lambda handler, body: None
        self.page_size, self.ignored_parameters, self.edit_listing = 1000, (), lambda xml: xml
        self.endpoint = f'http{"s" if certs else ""}://{host}:{self.server_port}'
        self.url = f's3://backups/prod?endpoint={self.endpoint}'
        if certs:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(certs / 'server.crt', certs / 'server.key')
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()
        t.at_end.append(self.shutdown)

    def handle_error(self, request, client_address):
        pass  # clients are killed in the middle of requests
