"""A page of another site has its visitors upload files, by an URL and by a form that it has signed: s3_browser.py ENDPOINT PORT"""
import base64
import http.server
import json
import os
import sys
import threading

import boto3
from botocore.config import Config

from browser import Browser

ENDPOINT, PORT = sys.argv[1], int(sys.argv[2])
BUCKET = "uploads"
CONTENT = os.urandom(3_000_000)
SITE = "http://localhost:%d" % PORT

client = boto3.client("s3", endpoint_url=ENDPOINT, config=Config(signature_version="s3v4", s3={"addressing_style": "path"}))


class Site(http.server.BaseHTTPRequestHandler):
    """A page with nothing on it but a form without a script."""

    def do_GET(self):
        form = client.generate_presigned_post(
            BUCKET, "by form/${filename}", {"success_action_redirect": SITE + "/done"}, [{"success_action_redirect": SITE + "/done"}])
        inputs = "".join('<input type="hidden" name="%s" value="%s">' % field for field in form["fields"].items())
        body = ('<!DOCTYPE html><title>Site</title><link rel="icon" href="data:,"><p>%s</p>'
                '<form method="post" action="%s" enctype="multipart/form-data">%s<input type="file" name="file"><button>Send</button></form>'
                % (self.path.split("?")[0], form["url"], inputs)).encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def fetch(browser, url, options, fields=None):
    """What a script gets that sends the content: the status, and the fields that it can read."""
    return browser.driver.execute_async_script("""
        const [url, options, fields, content, done] = arguments;
        const bytes = Uint8Array.from(atob(content), (each) => each.charCodeAt(0));
        options.body = options.method === 'GET' ? undefined : bytes;
        if (fields) {
            options.body = new FormData();
            for (const [name, value] of Object.entries(fields)) options.body.append(name, value);
            options.body.append('file', new Blob([bytes]), 'photo');
        }
        fetch(url, options).then(async (answer) => done({
            status: answer.status, fields: Object.fromEntries(answer.headers), length: (await answer.arrayBuffer()).byteLength,
        }), (error) => done({status: 0, error: String(error)}));
    """, url, options, fields, base64.b64encode(CONTENT).decode())


def upload(browser):
    address = client.generate_presigned_url(
        "put_object", {"Bucket": BUCKET, "Key": "by URL", "ContentType": "image/png", "Metadata": {"colour": "red"}})
    told = {"Content-Type": "image/png", "x-amz-meta-colour": "red"}
    answer = fetch(browser, address, {"method": "PUT", "headers": told})
    assert answer["status"] == 200 and answer["fields"]["etag"], answer
    answer = fetch(browser, client.generate_presigned_url("get_object", {"Bucket": BUCKET, "Key": "by URL"}), {"method": "GET"})
    assert answer["status"] == 200 and answer["length"] == len(CONTENT), answer
    assert answer["fields"]["x-amz-meta-colour"] == "red" and answer["fields"]["content-type"] == "image/png", answer

    form = client.generate_presigned_post(BUCKET, "by script", Conditions=[["content-length-range", 1, len(CONTENT)]])
    answer = fetch(browser, form["url"], {"method": "POST"}, form["fields"])
    assert answer["status"] == 204, answer
    form = client.generate_presigned_post(BUCKET, "too long", Conditions=[["content-length-range", 1, len(CONTENT) - 1]])
    answer = fetch(browser, form["url"], {"method": "POST"}, form["fields"])
    assert answer["status"] == 400, answer


def main():
    server = http.server.ThreadingHTTPServer(("127.0.0.1", PORT), Site)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    client.create_bucket(Bucket=BUCKET)
    with open("a photo.png", "wb") as file:
        file.write(CONTENT)
    with Browser(SITE + "/form") as browser:
        upload(browser)
        browser.all("input[type=file]")[0].send_keys(os.path.abspath("a photo.png"))
        browser.click("button")
        browser.until_text("p", "/done")
    # Another site may do nothing of that.
    with Browser("http://127.0.0.1:%d/form" % PORT) as browser:
        address = client.generate_presigned_url("put_object", {"Bucket": BUCKET, "Key": "stranger"})
        answer = fetch(browser, address, {"method": "PUT"})
        assert answer["status"] == 0, answer
        # The console complains, as it should.
        assert browser.complaints()
    listed = client.list_objects_v2(Bucket=BUCKET)["Contents"]
    names = {each["Key"] for each in listed}
    assert names == {"by URL", "by script", "by form/a photo.png"}, json.dumps(sorted(names))
    for name in names:
        assert client.get_object(Bucket=BUCKET, Key=name)["Body"].read() == CONTENT, name


main()
