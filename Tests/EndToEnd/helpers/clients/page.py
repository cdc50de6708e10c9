"""What asks node 1 about values while a browser looks at its page, as no browser can ask."""
import http.client
import urllib.parse

NODE = "http://127.0.0.1:7776"


def exchange(method, key, body=None, fields=(), node=1):
    """Asks a node about a key, whatever its bytes, as no browser does."""
    connection = http.client.HTTPConnection("127.0.0.%d" % node, 7776, timeout=60)
    connection.request(method, "/" + urllib.parse.quote(key, safe="").replace(".", "%2E"), body, dict(fields))
    response = connection.getresponse()
    text = response.read()
    connection.close()
    return response.status, text


def store(key, body=b"value", content_type=None):
    status, text = exchange("PUT", key, body, {"Content-Type": content_type} if content_type else {})
    assert status in (201, 204), (status, text)


def fetch(key):
    status, text = exchange("GET", key)
    return text if status == 200 else None
