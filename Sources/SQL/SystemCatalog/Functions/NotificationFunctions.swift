import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

// The functions of LISTEN and NOTIFY.

extension FunctionTable {
  mutating func addNotificationFunctions() {
    add("pg_notify", [.text, .text], .void, [.volatile, .acceptsNull]) { call in
      let channel = call[0].isNull ? "" : call[0].string
      let payload = call[1].isNull ? "" : call[1].string
      try call.session.notifications.run(.notify(channel: channel, payload: payload), in: call.session.transaction)
      return .bytes([])
    }
    add("pg_notification_queue_usage", [], .float8, .volatile) {
      .float(try $0.session.notifications.queueUsage(in: $0.session.transaction))
    }
    let channels = Function.Body.rows(fields: []) { call in
      var names = call.session.notifications.channelNames.makeIterator()
      return { names.next().map { [Datum.bytes($0)] } }
    }
    add("pg_listening_channels", [], .text, .stable, body: channels)
  }
}
