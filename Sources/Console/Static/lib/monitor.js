// The state of the cluster that all pages share.

import { get } from "./api.js";
import { MetricHistory } from "./metrics.js";
import { Resource } from "./resource.js";

const refreshMs = 2000;

export class Monitor {
  history = new MetricHistory();
  cluster = new Resource(() => get("/v1/cluster"), refreshMs);
  nodes = new Resource(async () => (await get("/v1/nodes")).nodes, refreshMs);
  metrics = new Resource(async () => this.history.sample(await this.respondingNodes()), refreshMs);

  /** Returns the IDs of the nodes that are not down. */
  async respondingNodes() {
    const nodes = this.nodes.value ?? (await get("/v1/nodes")).nodes;
    return nodes.filter((node) => node.state !== "down").map((node) => node.id);
  }

  /** Repeats forbidden requests, in case the user has been granted a role since. */
  retryForbidden() {
    for (const resource of [this.cluster, this.nodes, this.metrics]) {
      if (resource.error?.status === 403) resource.refresh();
    }
  }

  /** `{ tone, label }`, or null if the user may not see the health or it has not been loaded yet. */
  get health() {
    const { value, error } = this.cluster;
    if (error) return error.status === 403 ? null : { tone: "bad", label: "No connection" };
    const states = { ok: ["good", "Healthy"], degraded: ["warning", "Degraded"], down: ["bad", "Unavailable"] };
    return value && { tone: states[value.health][0], label: states[value.health][1] };
  }
}
