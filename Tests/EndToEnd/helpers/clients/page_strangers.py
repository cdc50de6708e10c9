#!/usr/bin/python3
"""What is odd or hostile, and who may ask, for the page for people: page_strangers.py TEST ARGUMENT..., as page_cluster.py"""
import http.server
import os
import signal
import ssl
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.parse
import urllib.request

from browser import Browser
from page import NODE, fetch, store

ODD_KEYS = [
    b"a b", b"a'b\"c", b"$(id) `id` \\", b"100%", b"a?b#c&d=e", "Äpfel €".encode(), b"\xff\xfe", b"line\nbreak", b"-o", b"+x",
    b"a/../b", b"./a", b"a/.", b"//a//", b"\xe2\x80\xae txt.exe", b"tab\there", b"%41", b"<b>", b"a;b|c>d", b"*", "ö".encode() * 300,
]
ATTACK = "<img src=x onerror='top.owned=1'><script>top.owned=1;document.title='owned'</script>"


def odd(folder, kvctl):
    """Keys of every odd character: shown, fetched by the commands that are copied, and deleted, each alone."""
    for key in ODD_KEYS:
        store(key, b"of " + key)
    environment = {**os.environ, "PATH": "%s:%s" % (os.path.dirname(kvctl), os.environ["PATH"])}
    with Browser(NODE + "/#values") as page:
        page.click("#delimiter")
        page.run("const choice = document.getElementById('delimiter'); choice.value = ''; choice.dispatchEvent(new Event('change'))")
        page.until("the keys", lambda: len(page.names()) == len(ODD_KEYS))
        assert "\\u{202e} txt.exe" in page.names() and "line\\x0abreak" in page.names() and "\\xff\\xfe" in page.names()
        listed = page.run("return Array.from(document.querySelectorAll('[data-key]'), (row) => row.dataset.key)")
        for number, encoded in enumerate(listed):
            key = urllib.parse.unquote_to_bytes(encoded)
            commands = page.run("return fetchCommands(arguments[0])", encoded)
            for tool, command in commands.items():
                if command is None:
                    assert tool == "nc" and (b" " in key or b"\n" in key), key
                    continue
                directory = "%s/%d-%s" % (folder, number, tool)
                os.mkdir(directory)
                subprocess.run(["bash", "-c", command], cwd=directory, env=environment, check=True, timeout=60,
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                files = os.listdir(directory)
                assert len(files) == 1, (command, files)
                with open("%s/%s" % (directory, files[0]), "rb") as file:
                    assert file.read() == b"of " + key, command
            assert page.run("return ask(requestPath(arguments[0])).then((answer) => answer.text())", encoded).startswith("of "), key
        for count, encoded in enumerate(listed, 1):
            page.run("openDetails(arguments[0])", encoded)
            page.click("#details-actions button", "Delete")
            page.click("#question-yes")
            page.until("one less", lambda: len(page.names()) == len(ODD_KEYS) - count)
            assert fetch(urllib.parse.unquote_to_bytes(encoded)) is None, encoded


def take_place(victim, handler, certificate):
    """Serves where a node has been, once it is gone."""
    os.kill(int(victim), signal.SIGKILL)
    deadline = time.monotonic() + 30
    while True:
        try:
            server = http.server.ThreadingHTTPServer(("127.0.0.4", 7776), handler)
            break
        except OSError:
            assert time.monotonic() < deadline
            time.sleep(0.02)
    if certificate:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)
        context.set_alpn_protocols(["kvnode"])
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def hostile(victim, certificate):
    """Nothing runs that stands in keys, types, values and what another node says. That is in the place of node 4, with its
    certificate if it has one."""
    store(ATTACK.encode(), ATTACK.encode(), "text/html")
    store(b"type", b"x", "text/plain;" + ATTACK)
    store(b"javascript:alert(1)/x", b"x")
    store(b"picture.svg", b"<svg xmlns='http://www.w3.org/2000/svg'><script>top.owned=1;alert(1)</script></svg>", "image/svg+xml")
    store(b"evil.html", b"<title>quiet</title><script>document.title='owned:'+sessionStorage.length</script><form action=/x method=get><input name=t></form>", "text/html")

    class Neighbour(http.server.BaseHTTPRequestHandler):
        """Says that it is node4, and more."""

        def do_GET(self):
            text = ATTACK.encode() + b"\n"
            self.send_response(503)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

        do_HEAD = do_POST = do_GET

        def log_message(self, *_):
            pass

    neighbour = take_place(victim, Neighbour, certificate)
    with Browser(NODE + "/") as page:
        page.until_text("#hosts", "onerror")
        page.click("nav a", "Values")
        page.until("the keys", lambda: len(page.names()) >= 5)
        for row in page.run("return Array.from(document.querySelectorAll('[data-key]'), (row) => row.dataset.key)"):
            page.run("openDetails(arguments[0])", row)
            page.until("its owners", lambda: "node" in page.text("#details-facts dd:last-child"))
            page.until("a look into it", lambda: page.text("#preview") or page.all("#preview img"))
        assert not page.run("return window.owned") and page.driver.title.endswith("kvnode")
        page.run("token.value = 'secret'")
        # Opened by itself, in the very tab that has the token.
        page.driver.get(NODE + "/evil.html")
        page.until("the value", lambda: page.driver.title == "quiet")
        assert page.run("return document.querySelector('form') !== null && window.origin") == "null"
        assert any("sandboxed" in complaint for complaint in page.complaints())
    neighbour.shutdown()


def foreign():
    """A page of another origin changes nothing, and one whose name leads here is refused."""
    store(b"target", b"untouched")

    class Site(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            text = b"<!DOCTYPE html><title>site</title>"
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

        def log_message(self, *_):
            pass

    site = http.server.ThreadingHTTPServer(("127.0.0.9", 8080), Site)
    threading.Thread(target=site.serve_forever, daemon=True).start()
    rules = "host-resolver-rules=MAP evil.example 127.0.0.1"
    with Browser("http://127.0.0.9:8080/", arguments=[rules, "disable-features=LocalNetworkAccessChecks"]) as page:
        tried = page.run("""
            const target = "http://127.0.0.1:7776/target";
            const attempt = (options) => fetch(target, options).then((answer) => answer.type, () => "refused");
            const form = document.createElement("form");
            form.action = target; form.method = "post"; form.target = "frame"; form.enctype = "text/plain";
            const frame = document.createElement("iframe");
            frame.name = "frame";
            document.body.append(form, frame);
            form.submit();
            return Promise.all([attempt({ method: "PUT", body: "x" }), attempt({ method: "DELETE" }),
              attempt({ method: "POST", mode: "no-cors", body: "x" }), attempt({}), attempt({ mode: "no-cors" })]);""")
        assert tried == ["refused", "refused", "opaque", "refused", "opaque"], tried
        assert fetch(b"target") == b"untouched"
        page.complaints()
        for port in (7776, 7777):
            page.driver.get("http://evil.example:%d/" % port)
            page.until_text("body", "the host 'evil.example:%d' is not one of this node's" % port)
        assert page.run("return fetch('/?cluster').then((answer) => answer.status)") == 403
        assert page.run("return fetch('/status').then((answer) => answer.status)") == 403
    site.shutdown()


def shown_by_address(page):
    """A browser fetches a long sound part by part, and saves it, without showing the token; no other value, and no longer."""
    page.run("""
        const frames = 80 * 1024 * 1024, head = new DataView(new ArrayBuffer(44));
        const text = (place, letters) => Array.from(letters, (letter, index) => head.setUint8(place + index, letter.charCodeAt(0)));
        text(0, "RIFF"), text(8, "WAVEfmt "), text(36, "data");
        head.setUint32(4, 36 + frames, true), head.setUint32(16, 16, true), head.setUint16(20, 1, true), head.setUint16(22, 1, true);
        head.setUint32(24, 8192, true), head.setUint32(28, 8192, true), head.setUint16(32, 1, true), head.setUint16(34, 8, true);
        head.setUint32(40, frames, true);
        const body = new Blob([head, new Uint8Array(frames)]);
        return ask("/long.wav", { method: "PUT", body, fields: { "Content-Type": "audio/wav" } }).then(() => true);""")
    page.click("#reload")
    page.click(".name", "long.wav")
    page.until("the sound", lambda: page.run("return document.querySelector('#preview audio')?.duration") == 10240)
    page.run("document.querySelector('#preview audio').currentTime = 10000")
    page.until("its end", lambda: page.run("const { seeking, currentTime } = document.querySelector('#preview audio'); return !seeking && currentTime === 10000"))
    address = page.run("return document.querySelector('#preview audio').src")
    assert "kvnode_" not in address and status_of(address) == 200
    assert status_of(address.replace("long.wav", "kept.txt")) == 401
    page.click("#details-actions button", "Download")
    page.until("the file", lambda: os.path.exists("long.wav") and os.path.getsize("long.wav") == 44 + 80 * 1024 * 1024)


def status_of(address):
    try:
        with urllib.request.urlopen(urllib.request.Request(address, method="HEAD")) as answer:
            return answer.status
    except urllib.error.HTTPError as error:
        return error.code


def token(text):
    """Asks for a token, keeps it for the tab alone, and forgets it."""
    with Browser(NODE + "/", downloads=".") as page:
        page.until_text("#token-dialog", "Enter an access key to continue.")
        page.type("#token-input", "kvnode_wrong\n")
        page.until_text("#token-dialog", "the token is not known here")
        page.type("#token-input", text + "\n")
        page.until_text("#alarm-summary", "All is well")
        page.run("return ask('/kept.txt', { method: 'PUT', body: 'of the tab' }).then(() => true)")
        page.driver.refresh()
        page.until_text("#alarm-summary", "All is well")
        page.click("nav a", "Values")
        page.click(".name", "kept.txt")
        page.until_text("#preview", "of the tab")
        page.command("Browser.grantPermissions", permissions=["clipboardReadWrite", "clipboardSanitizedWrite"])
        page.click("#details-pass")
        page.click("#form-yes")
        page.until_notice("it opens the value without an access key")
        assert status_of(page.run("return navigator.clipboard.readText()")) == 200
        shown_by_address(page)
        page.run("window.open(location.href, '_blank', 'noopener')")
        page.until("another tab", lambda: len(page.driver.window_handles) == 2)
        first = page.driver.current_window_handle
        page.driver.switch_to.window(next(each for each in page.driver.window_handles if each != first))
        page.until_text("#token-dialog", "Enter an access key to continue.")
        page.driver.switch_to.window(first)
        page.click("#forget-token")
        page.until_text("#token-dialog", "Enter an access key to continue.")
        assert page.run("return sessionStorage.length + localStorage.length + document.cookie.length") == 0


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
