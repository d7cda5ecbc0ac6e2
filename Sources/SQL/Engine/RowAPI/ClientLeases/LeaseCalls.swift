import FSAPI
import FSSQLCatalog
import FSSQLSession

/// Serves the calls about leases that the node passes to a session: the deletion of an ended lease, and any call that arrives before
/// the node knows the table of leases.
struct LeaseCalls {
  let call: RowCall

  func run(_ request: ClientLeaseCall) throws -> Reply {
    if case .delete(let id) = request.action {
      try LeaseDeleter(id, call).run()
      return Reply(outcome: .done)
    }
    let node = call.node
    try node.perform(.refreshDirectory)
    if node.directory.table(named: ClientLeaseTable.name) == nil {
      switch request.action {
      case .renew(let id), .describe(let id), .revoke(let id), .delete(let id): throw Problem.leaseNotFound(id)
      case .list: return Reply(leases: [], next: nil)
      case .grant, .log:
        try node.requireCatalog(of: .standard)
        try node.perform(
          .createTable(ClientLeaseTable.description(inGroup: DatabaseDescriptor.standard.colocationGroup)))
      }
    }
    return try call.passToNode(.clientLease(request))
  }
}
