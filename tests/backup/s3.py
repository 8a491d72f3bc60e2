"""An S3 bucket in a local folder, for the real rclone.  It can fail chosen requests."""
import contextlib
import hashlib
import http.server
import threading
import urllib.parse

BUCKET = "bucket"
MODIFIED = "2026-03-01T12:00:00.000Z"
# The faults are HTTP statuses, or this: the connection closes in the middle of the response.
CUT = "cut"


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def handle(self):
        with contextlib.suppress(ConnectionError):  # rclone may have been killed
            super().handle()

    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with self.server.lock:
            self.server.requests.append(f"{self.command} {self.path}")
            fault = self.server.fault(len(self.server.requests), self.command, self.path)
            status, data, headers = (fault, b"", {}) if fault and fault != CUT else self.execute(body)
        if status >= 400:
            data = b"<Error><Code>%s</Code></Error>" % (data or b"Injected")
        self.close_connection = fault == CUT
        if fault == CUT and (self.command == "HEAD" or not data):
            return
        self.send_response(status)
        for name, value in (headers | {"Content-Length": len(data)}).items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(data[:len(data) // 2] if fault == CUT else data)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve

    def execute(self, body):
        """Returns the status, the body and the headers of the response."""
        url, root = urllib.parse.urlsplit(self.path), self.server.root
        key = urllib.parse.unquote(url.path).removeprefix(f"/{BUCKET}").strip("/")
        if not key and self.command == "PUT":
            if not self.server.may_create_bucket:
                return 403, b"AccessDenied", {}
            root.mkdir(exist_ok=True)
            return 200, b"", {}
        if not root.exists():
            return 404, b"NoSuchBucket", {}
        if not key:
            return 200, self.listing(dict(urllib.parse.parse_qsl(url.query))), {}
        file, response = root / key, b""
        if self.command == "POST":  # begins a multipart upload, whose parts the test must fail
            return 200, b"<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>", {}
        if self.command == "DELETE":
            file.unlink(missing_ok=True)
            return 204, b"", {}
        if source := self.headers.get("x-amz-copy-source"):
            body = (root / urllib.parse.unquote(source).lstrip("/").removeprefix(BUCKET + "/")).read_bytes()
            response = b"<CopyObjectResult></CopyObjectResult>"
        if self.command == "PUT" and self.server.has_object_lock and not (source or self.headers["Content-MD5"]):
            return 400, b"InvalidRequest", {}
        if self.command == "PUT":
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(body)
        if not file.is_file():
            return 404, b"NoSuchKey", {}
        data = file.read_bytes()
        return 200, response if self.command == "PUT" else data, {
            "ETag": f'"{hashlib.md5(data).hexdigest()}"', "Last-Modified": "Sun, 01 Mar 2026 12:00:00 GMT"}

    def listing(self, query):
        prefix, entries = query.get("prefix", ""), set()
        for file in self.server.root.rglob("*"):
            key = str(file.relative_to(self.server.root))
            if not file.is_file() or not key.startswith(prefix):
                continue
            name, slash, _ = key.removeprefix(prefix).partition("/")
            if slash and query.get("delimiter"):
                entries.add(f"<CommonPrefixes><Prefix>{prefix}{name}/</Prefix></CommonPrefixes>")
            else:
                entries.add(f"<Contents><Key>{key}</Key><Size>{file.stat().st_size}</Size>"
                            f"<LastModified>{MODIFIED}</LastModified></Contents>")
        return f"<ListBucketResult>{''.join(sorted(entries))}</ListBucketResult>".encode()


class Store(http.server.ThreadingHTTPServer):
    """`remote` is a destination for the backup commands, and `folder` has its files."""

    has_object_lock = False  # AWS then demands a checksum for each upload

    def __init__(self, root, host="127.0.0.1"):
        super().__init__((host, 0), Handler)
        root.mkdir()
        self.root, self.folder, self.lock, self.may_create_bucket = root, root / "kv", threading.Lock(), False
        self.remote = (f"rclone::s3,provider=Other,endpoint='http://{host}:{self.server_port}',env_auth=false,"
                       f"access_key_id=dummy,secret_access_key=dummy:{BUCKET}/kv")
        # Repeated requests would hide the faults.  The settings of the machine must not apply.
        self.env = {"RCLONE_LOW_LEVEL_RETRIES": "1", "RCLONE_CONFIG": "/dev/null", "AWS_CA_BUNDLE": ""}
        self.fail(lambda *_: None)
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def __exit__(self, *error):
        self.shutdown()
        super().__exit__(*error)

    def fail(self, fault):
        """`fault` gets the number, the method and the path of each request.  Restarts the count."""
        self.requests, self.fault = [], fault

    def each_request(self, fault, step=1):
        """Yields a description while request n fails, for n = step, 2 * step..., until none does."""
        number = 0
        while number == 0 or len(self.requests) >= number:
            number += step
            self.fail(lambda n, *_, chosen=number: n == chosen and fault)
            yield f"{fault} for request {number}"
        self.fail(lambda *_: None)
