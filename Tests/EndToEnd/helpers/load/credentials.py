"""How clients show KVNODE_TOKEN. Each form is empty if that is not set."""

import os

_TOKEN = os.environ.get("KVNODE_TOKEN")

AUTH_LINE = f"AUTH {_TOKEN}\n".encode() if _TOKEN else b""
AUTH_HEADERS = {"Authorization": f"Bearer {_TOKEN}"} if _TOKEN else {}
AUTH_FIELD = "".join(f"{name}: {value}\r\n" for name, value in AUTH_HEADERS.items())
