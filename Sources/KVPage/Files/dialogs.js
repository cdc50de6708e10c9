// Questions to the user.

/** Asks a question with an answer that does something, and one that does nothing, once the one before it is answered. */
function question(...asked) {
  // The close event comes a frame later: a question asked before it would count as answered.
  question.last = (question.last ?? Promise.resolve()).then(() => showQuestion(...asked));
  return question.last;
}

/** True for yes. If there is a field to fill in, what stands in it then. */
function showQuestion(title, lines, remark, answer, { field, value = "", isHarmless = false, refusal = answer ? "Cancel" : "Close" } = {}) {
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
  byID("question-no").textContent = refusal;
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

/** A checkbox, a choice or a line of text, with its label; or a warning. */
function formField({ name, label, value, hint, choices, type, warning }) {
  if (warning) return element("p", { class: "warning" }, warning);
  const id = `field-${name}`;
  if (typeof value === "boolean") return element("label", { class: "field" }, element("input", { id, name, type: "checkbox", checked: value }), ` ${label}`);
  return element("label", { class: "field" }, label, hint && element("small", {}, ` ${hint}`), choices
    ? element("select", { id, name }, Object.entries(choices).map(([choice, text]) => element("option", { value: choice, selected: choice === value }, text)))
    : element("input", { id, name, type, value, autocomplete: "off", autocapitalize: "none", spellcheck: "false" }));
}

/** Shows a form, and returns what `take` makes of its fields; undefined if it is cancelled. If `take` fails, the form stays and says why. */
function fillIn(title, fields, answer, take) {
  const [dialog, form, error, submit] = ["form-dialog", "form", "form-error", "form-yes"].map(byID);
  byID("form-title").textContent = title;
  submit.textContent = answer;
  error.textContent = "";
  fill(byID("form-fields"), fields.filter(Boolean).map(formField));
  let taken;
  form.onsubmit = (event) => {
    event.preventDefault();
    const inputs = Array.from(byID("form-fields").querySelectorAll("[name]"));
    submit.disabled = true;
    error.textContent = "";
    taken = (async () => take(Object.fromEntries(inputs.map((input) => [input.name, input.type === "checkbox" ? input.checked : input.value]))))();
    taken.then(() => dialog.close(), (failure) => { error.textContent = failure.message; }).finally(() => { submit.disabled = false; });
  };
  dialog.showModal();
  // A request that was sent has its effect even if the form is closed meanwhile.
  return new Promise((resolve) => dialog.addEventListener("close", () => resolve(taken?.catch(() => undefined)), { once: true }));
}

/** Makes a change of buckets, keys or rules, says how it went, and shows what is so afterwards. */
async function administer(done, failed, change) {
  try {
    await change();
    announce(done);
  } catch (error) {
    tell(failed, [error.message]);
  }
  await refreshAdministration();
}

const refreshAdministration = () => ({ buckets: refreshBuckets, access: refreshAccess })[shownView()]?.();
