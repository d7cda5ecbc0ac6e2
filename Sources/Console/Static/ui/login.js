// The login form.

import { h } from "../lib/dom.js";
import { signInWithPassword, signInWithToken } from "../lib/session.js";
import { notice, segmented } from "./widgets.js";

function field(label, attributes) {
  return h(
    "label.field",
    { key: attributes.name },
    label,
    h("input", { required: true, spellcheck: "false", ...attributes }),
  );
}

/** Returns the form's view. `message` explains why an earlier session has ended, or is null. */
export function loginForm(message, onSignedIn) {
  let mode = "password";
  let isBusy = false;

  async function onsubmit(event) {
    event.preventDefault();
    if (isBusy) return;
    const { user, password, token } = event.target.elements;
    [isBusy, message] = [true, null];
    try {
      await (token ? signInWithToken(token.value.trim()) : signInWithPassword(user.value, password.value));
    } catch (error) {
      [isBusy, message] = [false, error.message];
      (token ?? password).select();
      return;
    }
    onSignedIn();
  }

  const mounted = (element) => element.focus();
  const passwordFields = () => [
    field("User", { name: "user", autocomplete: "username", autocapitalize: "none", mounted }),
    field("Password", { name: "password", type: "password", autocomplete: "current-password" }),
  ];
  const tokenFields = () => [
    field("Token", { name: "token", type: "password", autocomplete: "off", mounted }),
    h("p.muted", {}, "Create one with ", h("code", {}, "fscluster token --user NAME"), "."),
  ];

  return () =>
    h(
      "main.login",
      {},
      h(
        "form.card",
        { onsubmit },
        h("img", { src: "/console/icon.svg", alt: "", width: 44, height: 44 }),
        h("div", {}, h("h1", {}, "Sign in to FileStore"), h("p.muted", {}, location.host)),
        segmented(
          "Sign in with",
          [
            ["password", "Password"],
            ["token", "Token"],
          ],
          mode,
          (value) => (mode = value),
        ),
        mode === "password" ? passwordFields() : tokenFields(),
        message && notice("bad", message),
        h("button.button.primary", { type: "submit" }, isBusy ? "Signing in…" : "Sign in"),
      ),
    );
}
