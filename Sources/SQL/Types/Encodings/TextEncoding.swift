/// One of PostgreSQL's character encodings. Stored text is always UTF-8.
package struct TextEncoding: Equatable, Sendable {
  /// PostgreSQL's number.
  package let number: Int

  /// By number: PostgreSQL's name, iconv's name, and further names. A dash stands for no conversion. The tables that iconv has
  /// for JOHAB and SHIFT_JIS_2004 turn a backslash into a currency sign, so they cannot be used.
  private static let names: [[String]] = """
    SQL_ASCII:- EUC_JP:EUC-JP-MS EUC_CN:EUC-CN EUC_KR:EUC-KR EUC_TW:EUC-TW EUC_JIS_2004:EUC-JISX0213 UTF8:-:unicode
    MULE_INTERNAL:- LATIN1:ISO-8859-1:iso88591 LATIN2:ISO-8859-2:iso88592 LATIN3:ISO-8859-3:iso88593
    LATIN4:ISO-8859-4:iso88594 LATIN5:ISO-8859-9:iso88599 LATIN6:ISO-8859-10:iso885910 LATIN7:ISO-8859-13:iso885913
    LATIN8:ISO-8859-14:iso885914 LATIN9:ISO-8859-15:iso885915 LATIN10:ISO-8859-16:iso885916 WIN1256:CP1256
    WIN1258:CP1258:abc:tcvn:tcvn5712:vscii WIN866:CP866:alt WIN874:CP874 KOI8R:KOI8-R:koi8 WIN1251:CP1251:win
    WIN1252:CP1252 ISO_8859_5:ISO-8859-5 ISO_8859_6:ISO-8859-6 ISO_8859_7:ISO-8859-7 ISO_8859_8:ISO-8859-8
    WIN1250:CP1250 WIN1253:CP1253 WIN1254:CP1254 WIN1255:CP1255 WIN1257:CP1257 KOI8U:KOI8-U
    SJIS:CP932:mskanji:shiftjis:win932 BIG5:BIG5:win950 GBK:GBK:win936 UHC:UHC:win949 GB18030:GB18030 JOHAB:-
    SHIFT_JIS_2004:-
    """.utf8.split(whereSeparator: \.isSpace).map { $0.split(separator: UInt8(ascii: ":")).map { String(utf8: $0) } }

  /// Never iterated.
  private static let numbers: [String: Int] = names.enumerated().reduce(into: [:]) { numbers, entry in
    for name in [entry.element[0]] + entry.element.dropFirst(2) { numbers[key(of: name)] = entry.offset }
  }

  private static func key(of name: String) -> String {
    let key = String(utf8: name.utf8.filter { $0.isLetter || $0.isDigit }).asciiLowercased
    return key.hasPrefix("windows") ? "win" + key.dropFirst("windows".count) : key
  }

  package init?(number: Int) {
    guard Self.names.indices.contains(number) else { return nil }
    self.number = number
  }

  /// Case and punctuation do not matter.
  package init?(name: String) { self.init(number: Self.numbers[Self.key(of: name)] ?? -1) }

  package var name: String { Self.names[number][0] }
  var iconvName: String? { Self.names[number][1] == "-" ? nil : Self.names[number][1] }
  package var isUTF8: Bool { number == 6 }
  /// SQL_ASCII means that the client accepts the server's bytes.
  var needsConversion: Bool { !isUTF8 && number != 0 }
  var isSingleByte: Bool { (8...34).contains(number) }
  /// Whether the second byte of a character can look like an ASCII character, such as a backslash.
  package var embedsASCII: Bool { number >= 35 }
}
