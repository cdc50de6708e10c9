// The commands that fetch values elsewhere, to be copied.

/** Shows the commands for a value. */
function showCommands(key) {
  const { name = "admin", authority } = rights.client;
  const isEncrypted = location.protocol === "https:";
  const needsAuthority = isEncrypted && authority !== undefined;
  const settings = [token.value && `KVNODE_TOKEN=$(cat ${shellWord(`./${name}.token`)})`, needsAuthority && "KVNODE_CA=authority.pem"].filter(Boolean);
  const needs = [token.value && "the secret of your access key",
    needsAuthority && ["the cluster's ", button("authority", () => saveBlob("authority.pem", authority), { class: "link", id: "command-authority" })]].filter(Boolean);
  const commands = fetchCommands(key);
  fill(byID("commands"), element("h4", {}, "Commands to download it"),
    settings.length > 0 && element("p", { class: "quiet" }, "These need ", needs[0], needs[1] && [" and ", needs[1]], ": ",
      element("code", { id: "command-settings" }, `export ${settings.join(" ")}`)),
    Object.entries(commands).map(([tool, line]) => element("div", { class: "command" }, element("h4", {}, tool), line
      ? [element("pre", { tabindex: "0", "aria-label": `The command for ${tool}` }, element("code", {}, line)),
        button(["Copy", element("span", { class: "unseen" }, ` the command for ${tool}`)], () => copyText(line, `Copied for ${tool}`), { "data-tool": tool, id: `command-${tool}` })]
      : remark(acceptsNetcat() ? "nc cannot name a key with a blank or a line break." : netcatRefusal))),
    isEncrypted && commands.nc && remark(`nc does not encrypt the value${token.value ? " or the secret" : ""}.`));
}

/** Copies text, and says what that was. Returns whether it was copied. */
async function copyText(text, message) {
  let isCopied = true;
  if (navigator.clipboard) {
    await navigator.clipboard.writeText(text).catch(() => { isCopied = false; });
  } else {
    // Over plain HTTP browsers have no other way.
    const area = element("textarea", { "aria-hidden": "true" });
    area.value = text;
    // Nothing outside an open dialog can be selected.
    const focused = document.activeElement;
    (document.querySelector("dialog[open]") ?? document.body).append(area);
    area.select();
    isCopied = document.execCommand("copy");
    area.remove();
    focused?.focus();
  }
  if (isCopied) announce(message);
  else tell("This browser does not let the page copy. Copy it from here:", text.split("\n"));
  return isCopied;
}

/** Copies the commands for several values. */
async function copyCommands(tool, entries) {
  if (tool === "nc" && !acceptsNetcat()) return tell(netcatRefusal, []);
  const keys = entries.map((entry) => entry.key);
  const names = fileNames(keys);
  const lines = keys.map((key, index) => fetchCommands(key, names[index])[tool]);
  if (lines.some(Boolean)) await copyText(lines.filter(Boolean).join("\n"), `Copied for ${tool}`);
  const others = keys.filter((_, index) => !lines[index]);
  if (others.length > 0) tell(`${tool} cannot fetch all of them`, others.map(keyText));
}
