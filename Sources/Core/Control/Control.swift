// Manages the cluster: its members, the life cycle and placement of shards, their reports and jobs, and quorum recovery.
// It builds on Lane, and does not know Streams.

@_exported import FSLane
