import FSTables

/// Decides what a shard's leader responds to a request for keys that the shard does not own. The node's catalog shows whether their
/// table has been dropped, or the sender only has to route the request again.
enum Misrouting {
  /// Returns the response to a request that the shard cannot serve, or nil if it can.
  static func response(to request: ShardRequest, at replica: Replica, in lane: Lane) -> ShardResponse? {
    guard let response = replica.machine.misrouting(of: request) else { return nil }
    let catalog = lane.catalog
    // The table may be so new that this node has not applied its creation.
    if replica === lane.system, request.table >= catalog.nextTable { return .wrongShard }
    // A leader that is still applying its log may have the table's transactions ahead of it.
    let machine = replica.machine
    if machine.isShared, !machine.isClosed, !machine.hasDefined(request.table) { return response }
    // The shards of a dropped table are removed one by one, and their keys are then routed to a neighbour.
    if catalog.isRetained(request.table), !catalog.isResharding(request.table) {
      return catalog.sharedShard(of: request.table) == replica.shard ? .tableDropped : response
    }
    guard catalog.dropping.contains(request.table), !catalog.isDetaching(request.table) else { return response }
    let isRemoved = !catalog.shards(of: request.table).contains {
      $0.id != replica.shard && !$0.isPending && request.place.isIn($0.span)
    }
    return isRemoved && !replica.machine.span.isFrozen ? .tableDropped : response
  }
}
