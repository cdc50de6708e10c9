// The buckets, the rules, and what is public.

const bucketsShownMax = 1000;

/** The names of the buckets that the user may list. The header makes it a request of S3. */
async function askForBuckets() {
  const fields = { "x-amz-content-sha256": "UNSIGNED-PAYLOAD" };
  const response = await ask(`/?max-buckets=${bucketsShownMax}`, { fields, expected: [403], mayAsk: false });
  const text = response.ok ? await response.text() : "";
  // The page may not parse markup, and a bucket's name has nothing that XML escapes.
  return { names: Array.from(text.matchAll(/<Name>([a-z0-9.-]+)<\/Name>/g), (match) => match[1]), hasMore: text.includes("<ContinuationToken>") };
}

/** What the configuration allows this browser without a token. */
async function askForAnonymousGrants() {
  const answer = await askForJSON("/?rules", { mayAsk: false, showsToken: false }).catch(() => undefined);
  return parseGrants(answer?.allowed ?? "none");
}

async function refreshBuckets() {
  const turn = refreshBuckets.turn = (refreshBuckets.turn ?? 0) + 1;
  const [buckets, anonymous] = await Promise.all([
    askForBuckets().catch((error) => ({ names: [], error })), askForAnonymousGrants(), learnRights(true),
  ]);
  if (turn !== refreshBuckets.turn) return;
  showOpenness(anonymous.concat(rights.rules.filter(({ permissions }) => permissions)
    .map(({ permissions, prefix }) => ({ permissions: permissions.split(","), prefix }))));
  const prefixes = buckets.names.map((name) => `${name}/`);
  const folders = new Set(prefixes);
  const bucketOf = ({ prefix }) => prefix.slice(0, prefix.indexOf("/") + 1);
  const others = rights.rules.filter((rule) => !folders.has(bucketOf(rule)));
  fillRules("bucket", prefixes.map((prefix) => ruleRow(prefix, prefix.slice(0, -1),
    rights.rules.filter((rule) => bucketOf(rule) === prefix || covers(rule.prefix, prefix)))));
  fillRules("other", [...new Set(others.map(({ prefix }) => prefix))].sort().map((prefix) => ruleRow(prefix, keyText(prefix),
    others.filter((rule) => rule.prefix === prefix))));
  byID("other-title").hidden = others.length === 0;
  byID("bucket-count").textContent = buckets.error ? `The buckets cannot be listed: ${buckets.error.status ? `status ${buckets.error.status}` : buckets.error.message}.`
    : buckets.hasMore ? `The first ${counted(prefixes.length, "bucket")}; there are more.`
      : prefixes.length > 0 ? `${counted(prefixes.length, "bucket")}.` : "There are no buckets that you may list.";
}

function fillRules(id, rows) {
  byID(`${id}-table`).hidden = rows.length === 0;
  fill(byID(`${id}-rows`), rows);
}

function ruleRow(prefix, name, rules) {
  const cell = (label, ...kinds) => {
    const items = rules.filter((rule) => kinds.includes(rule.kind)).map((rule) => ruleItem(rule, prefix));
    return items.length > 0 ? element("td", { "data-label": label }, element("ul", { class: "rules" }, items))
      : element("td", { class: "quiet unknown" }, "–");
  };
  return element("tr", {}, element("th", { scope: "row" }, placeLink({ prefix }, name)),
    cell("Public", "public"), cell("Expiry", "expiry"), cell("Origins", "origins"), cell("Versions", "keep", "versioning"));
}

function showOpenness(grants) {
  const isOpen = grants.some(({ permissions, prefix }) => prefix === "" && permissions.includes("all"));
  byID("openness-title").textContent = isOpen ? "Clients at your address need no token for anything."
    : grants.length > 0 ? "Without a token, clients may:" : "Nothing that you may list is public.";
  fill(byID("openness-list"), !isOpen && grants.map(({ permissions, prefix }) => element("li", {},
    `${listText(permissions)} `, prefix && element("bdi", { class: "prefix" }, keyText(prefix)))));
}
