import Glibc

/// The request headers that the server interprets. Others count toward the size limit and are dropped.
@usableFromInline package enum KnownHeader: Int, CaseIterable, Sendable {
  case te, accept, expect, fsRead, ifMatch, fsRoute, userAgent, traceparent, contentType, requestID, grpcTimeout,
    authorization, ifNoneMatch, fsTimeout, grpcEncoding, contentLength, fsTransaction, idempotencyKey, acceptEncoding,
    grpcAcceptEncoding, fsSequence, fsLock, fsDatabase, fsSchema, secFetchSite, fsLease

  package var name: StaticString {
    switch self {
    case .te: "te"
    case .accept: "accept"
    case .expect: "expect"
    case .fsRead: "fs-read"
    case .ifMatch: "if-match"
    case .fsRoute: "fs-route"
    case .userAgent: "user-agent"
    case .traceparent: "traceparent"
    case .contentType: "content-type"
    case .requestID: "x-request-id"
    case .grpcTimeout: "grpc-timeout"
    case .authorization: "authorization"
    case .ifNoneMatch: "if-none-match"
    case .fsTimeout: "fs-timeout-ms"
    case .grpcEncoding: "grpc-encoding"
    case .contentLength: "content-length"
    case .fsTransaction: "fs-transaction"
    case .idempotencyKey: "idempotency-key"
    case .fsSequence: "fs-sequence"
    case .fsLock: "fs-lock"
    case .fsDatabase: "fs-database"
    case .fsSchema: "fs-schema"
    case .fsLease: "fs-lease"
    case .secFetchSite: "sec-fetch-site"
    case .acceptEncoding: "accept-encoding"
    case .grpcAcceptEncoding: "grpc-accept-encoding"
    }
  }

  /// Looks up a name by its length first, so that few comparisons are needed.
  init?(_ name: UnsafePointer<UInt8>, _ count: Int) {
    func matches(_ candidate: KnownHeader) -> Bool { memcmp(candidate.name.utf8Start, name, count) == 0 }
    func first(_ a: KnownHeader, _ b: KnownHeader? = nil, _ c: KnownHeader? = nil) -> KnownHeader? {
      if matches(a) { return a }
      if let b, matches(b) { return b }
      if let c, matches(c) { return c }
      return nil
    }
    let found: KnownHeader? =
      switch count {
      case 2: first(.te)
      case 6: first(.accept, .expect)
      case 7: first(.fsRead, .fsLock)
      case 8: first(.ifMatch, .fsRoute, .fsLease)
      case 9: first(.fsSchema)
      case 10: first(.userAgent)
      case 11: first(.traceparent, .fsSequence, .fsDatabase)
      case 12: first(.contentType, .requestID, .grpcTimeout)
      case 13: first(.authorization, .fsTimeout, .ifNoneMatch)
      case 14: first(.contentLength, .fsTransaction, .secFetchSite)
      case 15: first(.idempotencyKey, .acceptEncoding)
      case 16: memcmp(IndexedToken.header.utf8Start, name, count) == 0 ? .authorization : nil
      case 20: first(.grpcAcceptEncoding)
      default: nil
      }
    // grpc-encoding is a fourth name with 13 bytes.
    guard let known = found ?? (count == 13 && matches(.grpcEncoding) ? .grpcEncoding : nil) else { return nil }
    self = known
  }
}

@usableFromInline package enum HTTPMethod: UInt8, Sendable {
  case get, put, post, patch, delete, head, options, other

  init(_ name: UnsafePointer<UInt8>, _ count: Int) {
    func matches(_ text: StaticString) -> Bool {
      count == text.utf8CodeUnitCount && memcmp(text.utf8Start, name, count) == 0
    }
    self =
      matches("GET")
      ? .get
      : matches("PUT")
        ? .put
        : matches("POST")
          ? .post
          : matches("DELETE")
            ? .delete
            : matches("PATCH")
              ? .patch
              : matches("HEAD") ? .head : matches("OPTIONS") ? .options : .other
  }

  package var name: StaticString {
    switch self {
    case .get: "GET"
    case .put: "PUT"
    case .post: "POST"
    case .patch: "PATCH"
    case .delete: "DELETE"
    case .head: "HEAD"
    case .options: "OPTIONS"
    case .other: "?"
    }
  }
}
