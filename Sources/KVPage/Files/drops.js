// Files that are chosen, or dropped onto the page.

/** The files of a drop, those in folders too, each with its path. */
async function droppedFiles(items) {
  const files = [];
  const visit = async (entry, folder) => {
    if (entry.isFile) {
      const file = await new Promise((resolve, reject) => entry.file(resolve, reject));
      files.push({ file, path: folder + file.name });
      return;
    }
    const reader = entry.createReader();
    // It gives a hundred at a time, and none once there are no more.
    for (;;) {
      const entries = await new Promise((resolve, reject) => reader.readEntries(resolve, reject));
      if (entries.length === 0) return;
      for (const each of entries) await visit(each, `${folder}${entry.name}/`);
    }
  };
  // All of them at once: they are gone after the event.
  const roots = Array.from(items, (item) => item.webkitGetAsEntry?.()).filter(Boolean);
  for (const root of roots) await visit(root, "");
  return files;
}

function listenToDrops() {
  // A file that is dropped beside it would replace the page.
  document.addEventListener("dragover", (event) => {
    event.preventDefault();
    document.body.classList.toggle("is-dropping", hasValues && event.dataTransfer.types.includes("Files"));
  });
  document.addEventListener("dragleave", (event) => event.relatedTarget ?? document.body.classList.remove("is-dropping"));
  document.addEventListener("drop", async (event) => {
    event.preventDefault();
    document.body.classList.remove("is-dropping");
    if (!hasValues) return;
    const { prefix } = values;
    if (byID("values-view").hidden) goTo(addressOfPlace(values));
    addUploads(await droppedFiles(event.dataTransfer.items), prefix);
  });
}
