#!/usr/bin/python3
"""What Chromium makes of stored values, in an application's frames and under a bucket's host name: s3_frames.py frames"""
import http.server
import threading
from typing import Any

from browser import Browser
from s3_answers import BUCKET, ENDPOINT, SECRET, connect

PDF = (b"%PDF-1.1\n1 0 obj<</Type/Catalog/Pages 2 0 R>>endobj\n2 0 obj<</Type/Pages/Kids[3 0 R]/Count 1>>endobj\n"
       b"3 0 obj<</Type/Page/Parent 2 0 R/MediaBox[0 0 200 200]>>endobj\ntrailer<</Root 1 0 R>>\n%%EOF\n")
PAGE = b"<title>quiet</title><p>stored</p><script>document.title = 'ran ' + JSON.stringify({...sessionStorage, ...localStorage})</script>"
PORT = ENDPOINT.rsplit(":", 1)[1]
s3 = connect()


def link(key: str, **more: str) -> str:
    return str(s3.generate_presigned_url("get_object", {"Bucket": BUCKET, "Key": key, **more}))


class Application(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = f'<link rel="icon" href="data:,"><iframe src="{link(self.path[1:])}" width="600" height="600"></iframe>'.encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        pass


def shows_pdf(browser: Browser) -> bool:
    """The viewer is an extension, which runs only for a PDF that may be shown."""
    return any(target["url"].startswith("chrome-extension://mhjfbmdgcfjbbpaeojofohoefgiehjai")
               for target in browser.command("Target.getTargets")["targetInfos"])


def in_frames(application: str) -> None:
    with Browser(f"{application}/page.html") as browser:
        browser.driver.switch_to.frame(0)
        browser.until_text("p", "stored")
        assert browser.run("return [window.origin, document.title]") == ["null", "quiet"]
        browser.driver.switch_to.default_content()
        browser.complaints()
        assert not shows_pdf(browser)
        browser.driver.get(f"{application}/paper.pdf")
        browser.until("the PDF", lambda: shows_pdf(browser))


def beside_the_page() -> None:
    with Browser(f"http://s3.test:{PORT}/", arguments=["host-resolver-rules=MAP *.test 127.0.0.2"]) as browser:
        browser.run("token.value = arguments[0]", SECRET)
        assert SECRET in browser.run("return JSON.stringify({...sessionStorage, ...localStorage})")
        for key in ("page.html", "disguised"):
            browser.driver.get(f"http://s3.test:{PORT}/{BUCKET}/{key}")
            browser.until_text("p", "stored")
            assert browser.run("return [window.origin, document.title]") == ["null", "quiet"]
        assert any("sandboxed" in complaint for complaint in browser.complaints())
        browser.driver.get(f"http://{BUCKET}.s3.test:{PORT}/page.html")
        browser.until("the script", lambda: browser.driver.title == "ran {}")
        posing = "fetch('/?status', {headers: {'Kvnode-Relayed-By': 'node1'}}).then((answer) => arguments[0](answer.status))"
        assert browser.driver.execute_async_script(posing) == 403


s3.create_bucket(Bucket=BUCKET, ACL="public-read")
s3.put_object(Bucket=BUCKET, Key="paper.pdf", Body=PDF, ContentType="application/pdf")
s3.put_object(Bucket=BUCKET, Key="page.html", Body=PAGE, ContentType="text/html")
s3.put_object(Bucket=BUCKET, Key="disguised", Body=PAGE, ContentType="application/pdf; a=b, text/html")
server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Application)
threading.Thread(target=server.serve_forever, daemon=True).start()
in_frames(f"http://localhost:{server.server_port}")
beside_the_page()
