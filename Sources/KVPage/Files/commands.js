// The commands that fetch values elsewhere, to be copied.

/** Shows the commands for a value. */
function showCommands(key) {
  const settings = [token.value && "KVNODE_TOKEN=$(cat admin.token)", location.protocol === "https:" && "KVNODE_CA=authority.pem"].filter(Boolean);
  const needs = [token.value && "the secret of your access key", location.protocol === "https:" && "the cluster's authority, unless the certificate is a public one"];
  fill(byID("commands"), settings.length > 0 && element("p", { class: "quiet" }, `These need ${listText(needs.filter(Boolean))}: `,
    element("code", { id: "command-settings" }, `export ${settings.join(" ")}`)), Object.entries(fetchCommands(key)).map(([tool, line]) =>
    element("div", { class: "command" }, element("h4", {}, tool), line
      ? [element("pre", { tabindex: "0", "aria-label": `The command for ${tool}` }, element("code", {}, line)),
        button(["Copy", element("span", { class: "unseen" }, ` the command for ${tool}`)], () => copyText(line, `Copied for ${tool}`), { "data-tool": tool })]
      : remark(`${tool} cannot fetch this value.`))));
}

/** Copies text, and says what that was. */
async function copyText(text, message) {
  let isCopied = true;
  if (navigator.clipboard) {
    await navigator.clipboard.writeText(text).catch(() => { isCopied = false; });
  } else {
    // Over plain HTTP browsers have no other way.
    const area = element("textarea", { "aria-hidden": "true" });
    area.value = text;
    document.body.append(area);
    area.select();
    isCopied = document.execCommand("copy");
    area.remove();
  }
  if (isCopied) announce(message);
  else tell("This browser does not let the page copy. Copy it from here:", text.split("\n"));
}

/** Copies the commands for several values. */
async function copyCommands(tool, entries) {
  const keys = entries.map((entry) => entry.key);
  const names = fileNames(keys);
  const lines = keys.map((key, index) => fetchCommands(key, names[index])[tool]);
  if (lines.some(Boolean)) await copyText(lines.filter(Boolean).join("\n"), `Copied for ${tool}`);
  const others = keys.filter((_, index) => !lines[index]);
  if (others.length > 0) tell(`${tool} cannot fetch all of them`, others.map(keyText));
}
