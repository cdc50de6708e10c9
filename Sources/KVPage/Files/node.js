// Requests to the node that has served this page, and the token that they show.

/** Why a request came to nothing. `status` is HTTP's, or 0 where there was no answer. */
class RequestError extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** The token that requests show. It stays in this tab, and is gone with it. */
const token = {
  key: "kvnode-token",
  /** Whether the user was asked for one and cancelled. */
  isRefused: false,
  get value() {
    return sessionStorage.getItem(this.key) ?? "";
  },
  set value(text) {
    if (text) sessionStorage.setItem(this.key, text);
    else sessionStorage.removeItem(this.key);
    byID("account").hidden = !text;
  },
  get fields() {
    return this.value ? { Authorization: `Bearer ${this.value}` } : {};
  },
};

/** Asks for a token, once for all requests that need one at the same time. False if the user gives none. */
function askForToken(reason) {
  askForToken.asked ??= new Promise((resolve) => {
    const dialog = byID("token-dialog");
    const input = byID("token-input");
    byID("token-reason").textContent = printable(reason);
    byID("token-warning").hidden = location.protocol !== "http:";
    byID("token-https").href = `https://${location.host}${location.pathname}${location.hash}`;
    input.value = "";
    dialog.returnValue = "";
    dialog.addEventListener("close", () => {
      askForToken.asked = undefined;
      const text = input.value.trim();
      input.value = "";
      token.isRefused = dialog.returnValue !== "use" || !text;
      if (!token.isRefused) token.value = text;
      resolve(!token.isRefused);
    }, { once: true });
    dialog.showModal();
  });
  return askForToken.asked;
}

/** The answer to a request, if it is good or its status is among those that are expected. */
async function ask(path, { method = "GET", fields = {}, body, expected = [], signal, mayAsk = true, showsToken = true } = {}) {
  let response;
  const shown = token.value;
  try {
    response = await fetch(location.origin + path, {
      method, body, signal,
      headers: { ...fields, ...(showsToken && token.fields) },
      // Without them the browser does not ask for a password itself, and keep it.
      credentials: "omit",
      cache: "no-store",
      redirect: "error",
    });
  } catch (error) {
    if (error.name === "AbortError" || error.name === "TimeoutError") throw error;
    throw new RequestError(0, "the node does not answer");
  }
  if (response.ok || expected.includes(response.status)) return response;
  const text = method === "HEAD" ? `status ${response.status}` : printable((await response.text()).trim().slice(0, 1000));
  // The node's own advice, about headers, is for programs.
  const reason = response.status === 401 && !shown ? "Enter an access key to continue." : text;
  if (response.status === 401 && mayAsk) {
    // Another request may have got one meanwhile.
    if (token.value !== shown || (await askForToken(reason))) {
      return ask(path, { method, fields, body, expected, signal, mayAsk: token.value !== shown });
    }
  }
  throw new RequestError(response.status, reason);
}

/** A JSON answer. Periodic requests do not ask for a token again after the user cancelled. */
async function askForJSON(path, options = {}) {
  const response = await ask(path, { mayAsk: !token.isRefused, ...options });
  return response.json();
}

/** Stores bytes under a key, with an XMLHttpRequest, since fetch reports no upload progress. */
function sendBody(path, body, fields, signal, progress, method = "PUT") {
  return new Promise((resolve) => {
    const request = new XMLHttpRequest();
    signal.addEventListener("abort", () => request.abort());
    request.open(method, location.origin + path);
    for (const [name, text] of Object.entries({ ...fields, ...token.fields })) request.setRequestHeader(name, text);
    request.upload.addEventListener("progress", ({ loaded }) => progress(loaded));
    request.addEventListener("loadend", () => resolve({
      status: request.status, tag: request.getResponseHeader("ETag"), reason: printable(request.responseText.trim().slice(0, 1000)),
    }));
    request.send(body);
  });
}
