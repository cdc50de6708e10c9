// A new access key with everything that an application needs. kvctl produces the same texts in ClientSetup.swift.

/** Returns the settings for each tool: its title, the name of its file, and the file's text. */
function setupTexts({ name, secret, endpoint, region, authorityFile }) {
  // Neither an AWS profile nor a remote of rclone may contain all the signs that a key's name may.
  const profile = `kvnode-${name.replace(/\W/g, "-")}`;
  const command = (...words) => words.flat().map(shellWord).join(" ");
  const text = (...lines) => lines.flat().filter(Boolean).map((line) => `${line}\n`).join("");
  const variables = {
    AWS_ACCESS_KEY_ID: name, AWS_SECRET_ACCESS_KEY: secret, AWS_REGION: region, AWS_DEFAULT_REGION: region,
    AWS_ENDPOINT_URL: endpoint, AWS_CA_BUNDLE: authorityFile,
  };
  return [
    { id: "env", title: "Environment variables", file: `${profile}.env`,
      text: text(Object.entries(variables).map(([variable, value]) => value && `export ${variable}=${shellWord(value)}`)) },
    // Before version 2.13, the AWS CLI ignores endpoint_url, so the example repeats it.
    { id: "aws", title: "AWS CLI", file: `${profile}-aws.conf`,
      text: text(`# For ~/.aws/config. Try: ${command("aws", "--profile", profile, "--endpoint-url", endpoint, "s3", "ls")}`,
        `[profile ${profile}]`, `aws_access_key_id = ${name}`, `aws_secret_access_key = ${secret}`, `region = ${region}`,
        `endpoint_url = ${endpoint}`, authorityFile && `ca_bundle = ${authorityFile}`) },
    { id: "rclone", title: "rclone", file: `${profile}-rclone.conf`,
      text: text(`# For ~/.config/rclone/rclone.conf. Try: ${command("rclone", authorityFile ? ["--ca-cert", authorityFile] : [], "lsd", `${profile}:`)}`,
        `[${profile}]`, "type = s3", "provider = Other", `access_key_id = ${name}`, `secret_access_key = ${secret}`,
        `region = ${region}`, `endpoint = ${endpoint}`) },
  ];
}

/** Shows a new access key until the user closes the dialog, which removes the secret from the document. */
function showSetup(name, secret, note) {
  const dialog = byID("setup-dialog");
  const { region = "us-east-1", authority } = rights.client;
  const needsAuthority = authority !== undefined && location.protocol === "https:";
  const settings = { name, secret, endpoint: location.origin, region };
  const tool = (action, what, onclick, id) => button([action, element("span", { class: "unseen" }, ` ${what}`)], onclick, { id });
  // The dialog covers the page's notices, so the button itself shows what was copied last.
  const copy = (what, text, id) => tool("Copy", what, async () => {
    const isCopied = await copyText(text, `Copied: ${what}`);
    for (const each of dialog.querySelectorAll("[id^=copy-]")) each.firstChild.data = isCopied && each.id === `copy-${id}` ? "Copied" : "Copy";
  }, `copy-${id}`);
  const fact = (id, label, text, action = copy(label, text, id)) =>
    [element("dt", {}, label), element("dd", {}, element("code", { id: `setup-${id}` }, text), action)];
  const path = byID("setup-path");
  const showTexts = () => fill(byID("setup-texts"),
    setupTexts({ ...settings, authorityFile: needsAuthority && (path.value.trim() || "authority.pem") }).map(({ id, title, file, text }) => [
      element("div", { class: "tools" }, element("h3", {}, title), copy(title, text, id),
        tool("Download", title, () => saveBlob(file, text), `save-${id}`)),
      element("pre", { id: `setup-${id}`, tabindex: "0", "aria-label": title }, element("code", {}, text))]));
  byID("setup-title").textContent = `The access key ${name}`;
  byID("setup-remark").textContent = `Copy or download the secret now: it is not shown again. ${note}`;
  fill(byID("setup-facts"), fact("endpoint", "Endpoint", settings.endpoint), fact("name", "Key ID", name), fact("secret", "Secret", secret),
    fact("region", "Region", region), needsAuthority
      && fact("authority", "Authority", "authority.pem", tool("Download", "the authority", () => saveBlob("authority.pem", authority), "save-authority")));
  byID("setup-path-field").hidden = !needsAuthority;
  path.oninput = showTexts;
  showTexts();
  dialog.addEventListener("close", () => {
    path.oninput = null;
    for (const id of ["setup-facts", "setup-texts"]) fill(byID(id));
  }, { once: true });
  dialog.showModal();
  // If Close had the focus, a second Enter would lose the secret.
  byID("copy-secret").focus();
}
