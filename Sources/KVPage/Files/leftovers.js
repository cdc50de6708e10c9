// The space that unfinished uploads and retained parts take, which no listing shows.

/** Shows it below the list of all values. It takes a look at every host, so folders do not have it. */
async function showLeftovers() {
  byID("leftovers").hidden = true;
  if (values.prefix !== "" || values.error) return;
  const found = await askForJSON("/?leftovers", { mayAsk: false }).catch(() => undefined);
  const text = found && leftoversText(found);
  if (!text || values.prefix !== "") return;
  fill(byID("leftovers"), element("span", {}, `Beside the values: ${text}.`),
    button("Free the space", () => freeLeftovers(text), { id: "free-leftovers" }));
  byID("leftovers").hidden = false;
}

function leftoversText({ unfinished_uploads: uploads, unfinished_bytes: uploadBytes, retained_parts: parts, retained_bytes: partBytes }) {
  return [uploads > 0 && `${counted(uploads, "unfinished upload")} (${bytesText(uploadBytes)})`,
    parts > 0 && `${counted(parts, "retained part")} (${bytesText(partBytes)})`].filter(Boolean).join(" and ");
}

async function freeLeftovers(text) {
  const remark = "Uploads that were added to in the last hour stay. Running downloads of replaced or deleted values fail.";
  if (!(await question("Free the space?", [text], remark, "Free"))) return;
  try {
    announce(`Freed ${leftoversText(await askForJSON("/?leftovers", { method: "DELETE", mayAsk: true })) || "nothing"}.`);
  } catch (error) {
    await tell("The space was not freed", [error.message]);
  }
  showLeftovers();
}
