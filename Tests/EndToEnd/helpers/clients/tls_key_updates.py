"""Leaves a node in the midst of a change of keys: tls_key_updates.py HOST AUTHORITY

Sends a request over TLS 1.3, behind it more changes of keys than a node reads at once, each in two records (RFC 8446
sections 4.6.3 and 5.1), and goes away. No library would send them so: the records are made here.
"""

import ctypes
import ctypes.util
import hmac
import socket
import ssl
import sys
import tempfile

HANDSHAKE, DATA = 22, 23
UPDATES = 6000
GET_TAG = 0x10

crypto = ctypes.CDLL(ctypes.util.find_library("crypto"))
for name in ("EVP_CIPHER_CTX_new", "EVP_aes_256_gcm"):
    getattr(crypto, name).restype = ctypes.c_void_p
cipher, state = ctypes.c_void_p(crypto.EVP_aes_256_gcm()), ctypes.c_void_p(crypto.EVP_CIPHER_CTX_new())


class Records:
    """What one side sends, encrypted from its first traffic secret on."""

    def __init__(self, secret):
        self.take_up(secret)

    def expand(self, label, count):
        info = count.to_bytes(2, "big") + bytes([6 + len(label)]) + b"tls13 " + label + b"\0\x01"
        return hmac.digest(self.secret, info, "sha384")[:count]

    def take_up(self, secret):
        self.secret, self.sent = secret, 0
        self.key, self.iv = self.expand(b"key", 32), int.from_bytes(self.expand(b"iv", 12), "big")

    def change_keys(self):
        self.take_up(self.expand(b"traffic upd", 48))

    def record(self, kind, content):
        text = content + bytes([kind])
        head = b"\x17\x03\x03" + (len(text) + 16).to_bytes(2, "big")
        sealed, tag, count = ctypes.create_string_buffer(len(text)), ctypes.create_string_buffer(16), ctypes.c_int()
        nonce = (self.iv ^ self.sent).to_bytes(12, "big")
        crypto.EVP_EncryptInit_ex(state, cipher, None, self.key, nonce)
        crypto.EVP_EncryptUpdate(state, None, ctypes.byref(count), head, len(head))
        crypto.EVP_EncryptUpdate(state, sealed, ctypes.byref(count), text, len(text))
        crypto.EVP_EncryptFinal_ex(state, None, ctypes.byref(count))
        crypto.EVP_CIPHER_CTX_ctrl(state, GET_TAG, 16, tag)
        self.sent += 1
        return head + sealed.raw + tag.raw


host, authority = sys.argv[1:]
context = ssl.create_default_context(cafile=authority)
context.minimum_version = ssl.TLSVersion.TLSv1_3
with tempfile.NamedTemporaryFile("r") as secrets:
    context.keylog_filename = secrets.name
    client = context.wrap_socket(socket.create_connection((host, 7776), timeout=30), server_hostname=host)
    assert client.cipher()[0] == "TLS_AES_256_GCM_SHA384", client.cipher()
    (secret,) = [line.split()[2] for line in secrets if line.startswith("CLIENT_TRAFFIC_SECRET_0 ")]
records = Records(bytes.fromhex(secret))
burst = [records.record(DATA, b"GET /?health HTTP/1.1\r\nHost: a\r\n\r\n")]
for _ in range(UPDATES):
    burst += [records.record(HANDSHAKE, b"\x18\0\0\x01"), records.record(HANDSHAKE, b"\0")]
    records.change_keys()
raw = socket.socket(fileno=client.detach())
raw.settimeout(30)
raw.sendall(b"".join(burst))
raw.close()
