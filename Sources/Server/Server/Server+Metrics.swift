import FSNode

extension Server {
  /// Returns this lane's metrics. Those of the whole process come from lane 0.
  func metrics() -> Exposition {
    let nodeMetrics = NodeMetrics(node: node, auditQueue: lanes.group.auditQueue)
    let healthMetrics = HealthMetrics(
      host: configuration.node, node: node, links: links, diskSpace: diskSpace,
      undecidedDivergences: notices.undecidedDivergences, now: ring.now())
    let storage = StorageMetrics(
      node: node, lane: lanes.own, logFiles: files.logFiles, pageFile: files.pageFile, encryption: encryption,
      keys: keys,
      checkpoints: notices.checkpoints, startedAt: startedAt)
    let network = NetworkMetrics(clients: clients, links: links, limitMonitor: health.limitMonitor)
    let process = ProcessMetrics(
      node: node, ring: ring, lanes: lanes, budget: memoryMonitor.budget, clientCount: clients.connections.clientCount,
      turns: turns, startedAt: startedAt)
    var page = Exposition()
    nodeMetrics.addNode(&page)
    sql.reports.addLaneMetrics(to: &page)
    nodeMetrics.addTransactions(&page)
    nodeMetrics.addClientLeases(&page)
    nodeMetrics.addDatacenters(&page)
    let replicas = node.ownStatus().replicas.filter { lanes.isFirst || $0.shard != Node.systemShard }
    healthMetrics.addHealth(&page, replicas: replicas)
    nodeMetrics.addReplica(&page, replicas: replicas)
    storage.addStorage(&page)
    cacheSharing.addMetrics(to: &page)
    network.addEdge(&page)
    clients.scheduler.addMetrics(to: &page, sessionDelays: sql.reports.sessionDelays)
    stalls.addMetrics(to: &page, lane: lanes.own)
    diagnostics.applyDelays.addMetrics(to: &page)
    network.addLinks(&page)
    process.addLoop(&page)
    if lanes.isFirst {
      nodeMetrics.addAudit(&page)
      sql.reports.addProcessMetrics(to: &page)
      VersionMetrics(node: node).addVersions(&page)
      process.addProcess(&page)
      certificates.addMetrics(to: &page)
    }
    tracing?.addMetrics(to: &page, droppedByNode: node.droppedSpans)
    if let faults {
      page.counter("faults_injected_total", "Faults injected (setting faults).", faults.injected)
    }
    return page
  }
}
