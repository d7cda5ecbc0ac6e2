// Data that is loaded from the node and refreshed periodically.

import { APIError } from "./api.js";
import { redraw } from "./dom.js";

/** The latest result of `load()`. After a failure, `error` is set and `value` keeps the last result. */
export class Resource {
  value = null;
  error = null;
  #load;
  #intervalMs;
  #timer = null;
  #round = 0;

  /** Starts loading. With an interval, it repeats until `stop`, and pauses while the tab is hidden. */
  constructor(load, intervalMs = null) {
    this.#load = load;
    this.#intervalMs = intervalMs;
    this.refresh();
  }

  async refresh() {
    this.stop();
    const [round, started] = [this.#round, performance.now()];
    const outcome = await this.#load().then(
      (value) => ({ value, error: null }),
      (error) => ({ error }),
    );
    if (round !== this.#round) return;
    Object.assign(this, outcome);
    redraw();
    if (this.error && !(this.error instanceof APIError)) throw this.error;
    // Repeating a forbidden request would only fill the audit log. A slow cluster is polled less often.
    if (this.#intervalMs && this.error?.status !== 403) {
      this.#schedule(Math.max(this.#intervalMs, Math.min(3 * (performance.now() - started), 15_000)));
    }
  }

  #schedule(delayMs) {
    this.#timer = setTimeout(() => (document.hidden ? this.#schedule(500) : this.refresh()), delayMs);
  }

  stop() {
    clearTimeout(this.#timer);
    this.#round += 1;
  }
}
