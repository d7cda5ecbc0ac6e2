import FSSQLTypes

// `to_char`, `to_date`, `to_timestamp` and `to_number`. The folder Templates implements them.

extension FunctionTable {
  mutating func addFormattingFunctions() {
    for type in [SQLType.timestamp, .timestamptz] {
      add("to_char", [type, .text], .text, .stable) { call in
        guard !call[0].int.isInfiniteTime, !call[1].bytes.isEmpty else { return .null }
        let formatter = DateTimeFormatter(timestamp: call[0].int, in: type == .timestamptz ? call.zone : nil)
        return try .checked(formatter.format(call.context.dateTimeTemplate(call[1].bytes)))
      }
    }
    add("timeofday", [], .text, .volatile) { call in
      let formatter = DateTimeFormatter(timestamp: call.context.clockTime, in: call.context.timeZone)
      return try .checked(formatter.format(DateTimeTemplate(Array("Dy Mon DD HH24:MI:SS.US YYYY TZ".utf8))))
    }
    add("to_char", [.interval, .text], .text, .stable) { call in
      guard !call[1].bytes.isEmpty, call[0].interval.isFinite else { return .null }
      return try .checked(DateTimeFormatter(call[0].interval).format(call.context.dateTimeTemplate(call[1].bytes)))
    }
    for type in [SQLType.int4, .int8, .numeric, .float4, .float8] {
      add("to_char", [type, .text], .text, .stable) {
        try .checked(NumberFormatter.format($0[0], of: type, by: $0.context.numberTemplate($0[1].bytes)))
      }
    }
    add("to_date", [.text, .text], .date, .stable) { call in
      let value = try DateTimeTemplateReader.read(call[0].bytes, by: call.context.dateTimeTemplate(call[1].bytes))
      return .int(try DateTimeValue.date(value.days))
    }
    add("to_timestamp", [.text, .text], .timestamptz, .stable) { call in
      let value = try DateTimeTemplateReader.read(call[0].bytes, by: call.context.dateTimeTemplate(call[1].bytes))
      let zone = value.offset.map(SQLTimeZone.init(offset:)) ?? call.context.timeZone
      let timestamp = try zone.absolute(days: value.days, time: value.time)
      return try TypeModifier.apply(Int32(value.precision), to: .int(timestamp), of: .timestamptz, isExplicit: true)
    }
    add("to_number", [.text, .text], .numeric, .stable) { call in
      guard !call[1].bytes.isEmpty else { return .null }
      return .numeric(try NumberTemplateReader.read(call[0].bytes, by: call.context.numberTemplate(call[1].bytes)))
    }
  }
}
