import FileStoreClient

/// Assigns items to connections for a load with client-side routing. Each node gets connections in proportion to its
/// items, and these connections request the node's items round-robin.
final class ItemRoutes {
  private struct Node {
    let endpoint: Endpoint
    var items: [UInt64] = []
    var next = 0
    var connections = 1
  }

  private var nodes: [Node] = []
  private var nodeOfConnection: [Int] = []

  /// - Parameter places: The endpoint for each item, indexed by item.
  /// - Throws: If there are more nodes than connections.
  init(_ places: [Endpoint], connections: Int) throws(BenchError) {
    for (item, endpoint) in places.enumerated() {
      let node = nodes.firstIndex { $0.endpoint == endpoint } ?? nodes.count
      if node == nodes.count { nodes.append(Node(endpoint: endpoint)) }
      nodes[node].items.append(UInt64(item))
    }
    guard (1...connections).contains(nodes.count) else {
      throw .usage("\(nodes.count) nodes are leaders: the shape needs a connection for each")
    }
    // Give each remaining connection to the node with the most items per connection (Adams's method).
    for _ in nodes.count..<connections {
      let busiest = nodes.indices.max {
        nodes[$0].items.count * nodes[$1].connections < nodes[$1].items.count * nodes[$0].connections
      }
      nodes[busiest ?? 0].connections += 1
    }
    nodeOfConnection = nodes.indices.flatMap { repeatElement($0, count: nodes[$0].connections) }
  }

  /// The endpoint of each connection.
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
