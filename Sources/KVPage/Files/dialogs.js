// Questions to the user.

/** Asks a question with an answer that does something, and one that does nothing, once the one before it is answered. */
function question(...asked) {
  // The close event comes a frame later: a question asked before it would count as answered.
  question.last = (question.last ?? Promise.resolve()).then(() => showQuestion(...asked));
  return question.last;
}

/** True for yes. If there is a field to fill in, what stands in it then. */
function showQuestion(title, lines, remark, answer, { field, value = "", isHarmless = false } = {}) {
  const dialog = byID("question");
  const input = byID("question-input");
  byID("question-title").textContent = title;
  fill(byID("question-lines"), lines.map((line) => element("li", {}, element("bdi", {}, line))));
  byID("question-remark").textContent = remark;
  byID("question-field").hidden = field === undefined;
  byID("question-label").textContent = field ?? "";
  input.value = value;
  byID("question-yes").textContent = answer ?? "";
  byID("question-yes").hidden = !answer;
  byID("question-yes").className = isHarmless ? "first" : "dangerous";
  byID("question-no").textContent = answer ? "Cancel" : "Close";
  dialog.returnValue = "";
  dialog.showModal();
  if (field !== undefined) {
    input.focus();
    // What is changed most often is the last name, without its extension.
    const start = value.replace(/\/$/, "").lastIndexOf("/") + 1;
    const dot = value.lastIndexOf(".");
    input.setSelectionRange(start, dot > start ? dot : value.length);
  }
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      const isYes = dialog.returnValue === "yes";
      resolve(isYes && field !== undefined ? input.value : isYes);
    }, { once: true });
  });
}

/** A message with a button to close it. */
const tell = (title, lines) => question(title, lines.slice(0, 20), lines.length > 20 ? `and ${countText(lines.length - 20)} more` : "");
