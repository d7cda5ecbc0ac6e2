import FileStoreClient

/// The items of a load that routes itself: connections are shared out among the nodes by the number of items that each has, and those of a
/// node ask for its items in turn.
final class ItemRoutes {
  private struct Node {
    let endpoint: Endpoint
    var items: [UInt64] = []
    var next = 0
    var connections = 1
  }

  private var nodes: [Node] = []
  private var nodeOfConnection: [Int] = []

  /// - Parameter places: where item 0, 1, … is asked for.
  /// - Throws: when there are more nodes than connections.
  init(_ places: [Endpoint], connections: Int) throws(BenchError) {
    for (item, endpoint) in places.enumerated() {
      let node = nodes.firstIndex { $0.endpoint == endpoint } ?? nodes.count
      if node == nodes.count { nodes.append(Node(endpoint: endpoint)) }
      nodes[node].items.append(UInt64(item))
    }
    guard (1...connections).contains(nodes.count) else {
      throw .usage("\(nodes.count) nodes lead: the shape needs a connection for each")
    }
    // Each further one goes to the node with most items for each of its connections (Adams's method).
    for _ in nodes.count..<connections {
      let busiest = nodes.indices.max {
        nodes[$0].items.count * nodes[$1].connections < nodes[$1].items.count * nodes[$0].connections
      }
      nodes[busiest ?? 0].connections += 1
    }
    nodeOfConnection = nodes.indices.flatMap { repeatElement($0, count: nodes[$0].connections) }
  }

  /// One for each connection.
  var endpoints: [Endpoint] { nodeOfConnection.map { nodes[$0].endpoint } }
  /// How many items each node has.
  var counts: [Int] { nodes.map(\.items.count) }

  func next(on connection: Int) -> UInt64 {
    let node = nodeOfConnection[connection]
    let place = nodes[node].next
    nodes[node].next = (place + 1) % nodes[node].items.count
    return nodes[node].items[place]
  }
}
