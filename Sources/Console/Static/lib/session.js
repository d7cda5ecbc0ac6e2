// Signing in and out. Tokens are kept in sessionStorage. A password is never stored.

import { APIError, authorize, byteString, get, request } from "./api.js";

const tokenLifetimeSeconds = 8 * 3600;
/** A standby, or a cluster without a quorum, can check a password but cannot issue a token. */
const cannotIssueToken = [409, 503, 504];

/** The result of `GET /v1/identity`, or null before signing in. */
export let identity = null;

async function begin(authorization) {
  identity = await get("/v1/identity", { authorization });
  authorize(authorization, (error) => end(`Your session has ended. ${error.message}`));
}

/** Reloads the console, which also discards all data and statements that it has in memory. */
function end(notice) {
  sessionStorage.clear();
  if (notice) sessionStorage.setItem("notice", notice);
  location.reload();
}

/** `serial` is set if the console has obtained the token, and must therefore revoke it. */
export async function signInWithToken(token, serial = null) {
  if (!/^[!-~]+$/.test(token)) throw new APIError(401, { detail: "This is not a valid token." });
  await begin(`Bearer ${token}`);
  sessionStorage.setItem("session", JSON.stringify({ token, serial }));
}

export async function signInWithPassword(user, password) {
  const authorization = `Basic ${btoa(byteString(`${user}:${password}`))}`;
  let issued;
  try {
    issued = await request("POST", "/v1/tokens", { authorization, body: { lifetime_seconds: tokenLifetimeSeconds } });
  } catch (error) {
    if (!cannotIssueToken.includes(error.status)) throw error;
    return begin(authorization);
  }
  await signInWithToken(issued.token, issued.serial);
}

/** Continues this tab's session, if there is one. Returns a message for the login form, or null. */
export async function resume() {
  const notice = sessionStorage.getItem("notice");
  sessionStorage.removeItem("notice");
  const stored = JSON.parse(sessionStorage.getItem("session"));
  try {
    if (stored) await begin(`Bearer ${stored.token}`);
    return notice;
  } catch (error) {
    if (error.status === 401) sessionStorage.clear();
    return error.message;
  }
}

export async function signOut() {
  const serial = JSON.parse(sessionStorage.getItem("session"))?.serial;
  try {
    if (serial) await request("DELETE", `/v1/tokens/${encodeURIComponent(serial)}`);
    end();
  } catch (error) {
    end(error.status === 401 ? null : `You are signed out, but the token ${serial} was not revoked. ${error.message}`);
  }
}
