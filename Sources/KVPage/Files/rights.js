// What the user may do, and the rules that it may see. A key for one bucket is led to its files.

const rights = {
  /** The token that the rest is about, and the request that finds it out. */
  token: undefined,
  asked: undefined,
  /** Each has `permissions` and a `prefix`. Undefined while they are not known. */
  grants: undefined,
  rules: [],
  /** The answer to `/?client`: the name of the user's access key, and the settings that other clients need. */
  client: {},
};

/** Reads permissions as the tokens file has them: `read,list:photos/ status`. */
function parseGrants(text) {
  return text.split(" ").filter((word) => word && word !== "none").map((word) => {
    const [, names, prefix = ""] = word.match(/^([^:]*)(?::(.*))?$/);
    return { permissions: names.split(","), prefix: normalizedKey(prefix) };
  });
}

const gives = ({ permissions }, permission) => permissions.includes(permission) || permissions.includes("all");

/** Whether a prefix includes all keys that begin with another. Dots are encoded only where they are a whole segment. */
const covers = (prefix, other) => other.replaceAll("%2E", ".").startsWith(prefix.replaceAll("%2E", "."));

/** Whether the user may do that with all keys that have a prefix, or with any. */
const may = (permission, prefix) => rights.grants?.some((grant) => gives(grant, permission) && covers(grant.prefix, prefix)) ?? false;
const mayAnywhere = (permission) => rights.grants?.some((grant) => gives(grant, permission)) ?? false;

const lacksStatus = () => rights.grants?.every((grant) => grant.prefix !== "" || !gives(grant, "status")) ?? false;

/** The widest prefixes that the user may list. */
function listablePrefixes() {
  const prefixes = [...new Set(rights.grants?.filter((grant) => gives(grant, "list")).map(({ prefix }) => prefix))].sort();
  return prefixes.filter((prefix) => !prefixes.some((other) => other !== prefix && covers(other, prefix)));
}

/** Whether the user is here for files alone. Then the page does not ask for the cluster, which would be refused. A folder may be public. */
const isGuest = () => lacksStatus() && (token.value !== "" || (shownView() === "values" && values.prefix !== ""));

/** Finds out the rights, once for each token unless they are to be fresh. */
function learnRights(isFresh = false) {
  const isNew = rights.token !== token.value;
  if (isNew) Object.assign(rights, { token: token.value, grants: undefined, rules: [], client: {} });
  if (isNew || isFresh) rights.asked = Promise.all([hasValues && askForRights(token.value, isNew), askForClient(token.value, isNew)]);
  return rights.asked;
}

/** Asks a question that must not prompt for an access key. */
const askQuietly = (path) => askForJSON(path, { mayAsk: false, signal: AbortSignal.timeout(patienceMilliseconds) });

async function askForClient(shown, isNew) {
  if (isNew) fill(byID("signed-in"));
  // The admin port knows only the name.
  const client = await askQuietly(`/?client${hasValues ? `&host=${encodeURIComponent(location.hostname)}` : ""}`).catch(() => undefined);
  if (!client || shown !== rights.token) return;
  rights.client = client;
  fill(byID("signed-in"), client.name && ["Logged in as ", element("b", {}, printable(client.name))]);
}

/** Reads the rules of the folder again, because the usage of a quota changes with every write. */
async function refreshFolderRules() {
  const [shown, turn] = [token.value, refreshFolderRules.turn = (refreshFolderRules.turn ?? 0) + 1];
  const { rules } = await askQuietly("/?rules").catch(() => ({}));
  if (!rules || shown !== rights.token || turn !== refreshFolderRules.turn) return;
  rights.rules = rules.map(withShownText);
  showFolderRules();
}

/** Returns the rule with the text that the page shows. A quota is described from its fields, because its `text` calls it a size. */
function withShownText(rule) {
  if (rule.kind !== "size") return rule;
  const usage = rule.used === undefined ? "" : `, ${rule.incomplete ? "at least " : ""}${bytesText(rule.used)} used`;
  return { ...rule, text: `quota ${bytesText(rule.bytes)}${usage}` };
}

async function askForRights(shown, isNew) {
  // If the question fails, the page offers every action.
  const answer = await askQuietly("/?rules").catch((error) => (error.status === 401 && shown === "" ? { allowed: "none" } : {}));
  if (shown !== rights.token) return;
  Object.assign(rights, { grants: answer.allowed === undefined ? undefined : parseGrants(answer.allowed), rules: (answer.rules ?? []).map(withShownText) });
  byID("cluster-nav").hidden = shown !== "" && lacksStatus();
  byID("access-nav").hidden = !may("manage", "");
  showFolderRules();
  offerDeleted();
  if (values.isListed) showRows();
  if (isNew && shown !== "") refreshAdministration();
  if (isNew && shown !== "" && lacksStatus()) land();
}

/** Leads from the start of the page to the files of the token. */
function land() {
  const { view, prefix, open, search } = placeOfAddress();
  if (view !== "cluster" && (view !== "values" || prefix !== "" || open !== undefined || search !== "")) return;
  const [only, ...others] = listablePrefixes();
  history.replaceState(history.state, "", addressOfPlace({ prefix: others.length > 0 ? "" : only ?? "" }));
  arrive();
}

/** The rules that hold for all keys with a prefix. */
const rulesCovering = (prefix) => rights.rules.filter((rule) => covers(rule.prefix, prefix));

/** "public" if rules open all keys that have a prefix, and "partly public" if a pattern or a denial leaves some out. */
function publicMark(prefix) {
  const opening = rulesCovering(prefix).filter((rule) => rule.kind === "public" && (rule.pattern !== "" || rule.prefix === prefix));
  const denials = rights.rules.filter((rule) => rule.kind === "not-public" && (covers(rule.prefix, prefix) || covers(prefix, rule.prefix)));
  const isWhole = denials.length === 0 && opening.some((rule) => rule.pattern === undefined);
  return opening.length > 0 && [" ", element("span", { class: "public" }, isWhole ? "public" : "partly public")];
}

/** A rule in words, with its prefix unless that is the place where it is shown. */
function ruleItem({ prefix, kind, text, name }, place) {
  return element("li", {}, prefix !== place && [element("bdi", { class: "prefix" }, keyText(prefix)), " "],
    element("bdi", { class: kind === "public" && "public" }, printable(text || "does nothing")),
    name && kind !== "versioning" && [" ", element("bdi", { class: "quiet" }, printable(name))]);
}

function showFolderRules() {
  const rules = rulesCovering(values.prefix);
  byID("folder-rules").hidden = rules.length === 0;
  fill(byID("folder-rules"), rules.map((rule) => ruleItem(rule, values.prefix)));
}
