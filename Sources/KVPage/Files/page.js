// What begins when the page is opened, and what its buttons do.

const hasValues = document.documentElement.dataset.values === "here";
const typingPauseMilliseconds = 200;

const on = (id, event, action) => byID(id).addEventListener(event, action);

/** Repeats something while the page is looked at, each time so long after the last one ended. */
function keepUp(refresh, pause) {
  const turn = async () => {
    if (!document.hidden) await refresh();
    setTimeout(turn, pause());
  };
  turn();
}

function refreshAll() {
  token.isRefused = false;
  refreshCluster();
  refreshHistory();
  refreshValues();
  refreshAdministration();
}

/** The port for the administrator has no values, but may know the one that has. */
function prepareValues() {
  const place = document.documentElement.dataset.values;
  byID("values-here").hidden = !hasValues;
  byID("values-elsewhere").hidden = hasValues;
  byID("buckets-nav").hidden = !hasValues;
  if (hasValues) return on("values-nav", "click", follow);
  const isServed = place !== "nowhere";
  byID("values-off").hidden = isServed;
  byID("values-link").hidden = !isServed;
  if (isServed) byID("values-link").querySelector("a").href = `${location.protocol}//${location.hostname}:${place}/#values`;
}

function listen() {
  history.scrollRestoration = "manual";
  window.addEventListener("popstate", arrive);
  window.addEventListener("scroll", () => {
    followScroll();
    clearTimeout(noteScroll.timer);
    noteScroll.timer = setTimeout(noteScroll, typingPauseMilliseconds);
  }, { passive: true });
  window.addEventListener("resize", () => values.isListed && showRows());
  window.addEventListener("beforeunload", (event) => {
    if (isUploading() || jobs.size > 0) event.preventDefault();
  });
  document.addEventListener("visibilitychange", () => {
    if (!document.hidden) refreshCluster();
  });
  document.addEventListener("keydown", pressAnywhere);
  on("hosts-all", "click", ({ target }) => {
    target.setAttribute("aria-expanded", target.getAttribute("aria-expanded") !== "true");
    showCluster();
  });
  on("forget-token", "click", () => {
    token.value = "";
    refreshAll();
  });
  on("token-form", "submit", () => byID("token-dialog").close("use"));
  on("token-cancel", "click", () => byID("token-dialog").close(""));
  on("question-yes", "click", () => byID("question").close("yes"));
  on("question-no", "click", () => byID("question").close(""));
  on("question-input", "keydown", (event) => event.key === "Enter" && !event.isComposing && byID("question").close("yes"));
}

function listenToAdministration() {
  on("form-no", "click", () => byID("form-dialog").close());
  on("reload-buckets", "click", refreshBuckets);
  on("new-bucket", "click", createBucket);
  on("new-rules", "click", editOtherRules);
  on("reload-access", "click", refreshAccess);
  on("new-key", "click", createKey);
  on("setup-close", "click", () => byID("setup-dialog").close());
}

function listenToListing() {
  let typing;
  on("search", "input", ({ target }) => {
    clearTimeout(typing);
    typing = setTimeout(() => search(target.value), typingPauseMilliseconds);
  });
  on("search-stop", "click", () => searched.running?.abort());
  on("search-on", "click", searchOn);
  on("delimiter", "change", ({ target }) => goTo(addressOfPlace({ ...values, delimiter: target.value })));
  for (const button of document.querySelectorAll("[data-sort]")) button.addEventListener("click", () => sortBy(button.dataset.sort));
  on("skip", "click", (event) => {
    event.preventDefault();
    goToRow(listing.active);
  });
  on("listing", "keydown", pressInListing);
  on("choose-all", "change", ({ target }) => chooseAll(target.checked));
  on("all", "click", () => (values.loading ? values.loading.abort() : loadMore(Infinity)));
  on("reload", "click", () => Promise.all([refreshValues(), learnRights(true)]));
  on("details-close", "click", leaveDetails);
  on("details", "keydown", (event) => event.key === "Escape" && leaveDetails());
  const withChosen = (action) => async () => {
    try {
      await action([...values.chosen.values()]);
    } catch (error) {
      tell("That did not work", [error.message]);
    }
  };
  const withEntries = (action) => withChosen(async (rows) => {
    const entries = await collect(rows);
    if (entries) await action(entries);
  });
  on("chosen-download", "click", withEntries(download));
  on("chosen-move", "click", withChosen(rename));
  on("chosen-delete", "click", withChosen(removeValues));
  for (const tool of ["curl", "nc", "kvctl"]) on(`chosen-${tool}`, "click", withEntries((entries) => copyCommands(tool, entries)));
}

function listenToUploads() {
  const take = ({ target }) => {
    addUploads(Array.from(target.files, (file) => ({ file, path: file.webkitRelativePath || file.name })));
    target.value = "";
  };
  on("files", "change", take);
  on("folder", "change", take);
  on("choose-files", "click", () => byID("files").click());
  on("choose-folder", "click", () => byID("folder").click());
  on("retry-uploads", "click", retryUploads);
  on("replace-uploads", "click", () => settleUploads(true));
  on("skip-uploads", "click", () => settleUploads(false));
  on("cancel-uploads", "click", cancelUploads);
  on("clear-uploads", "click", clearUploads);
  listenToDrops();
}

prepareValues();
listen();
listenToListing();
listenToUploads();
listenToAdministration();
token.value = token.value;
arrive();
keepUp(refreshCluster, clusterPause);
byID("history-host").addEventListener("change", refreshHistory);
keepUp(refreshHistory, () => Math.max(historyPauseMilliseconds, 1000 * cluster.nodes.length));
setInterval(showFreshness, 1000);
