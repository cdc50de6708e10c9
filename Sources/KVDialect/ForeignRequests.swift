import KVCore
import KVHTTP

extension HTTPTarget {
  /// Whether the query may mean something to kvnode. Other queries are not decoded, since they need not be well-formed.
  var hasKnownParameter: Bool {
    encodedParameters.contains { parameter in
      let name = String(decoding: parameter.prefix { $0 != UInt8(ascii: "=") }, as: UTF8.self)
      return Self.questions.contains(name) || name == ReadPass.parameter || name.contains("%")
    }
  }

  /// Whether the query has at most what other sites add to links, such as `utm_source=mail`. `v=` and `_=` ask for a value.
  var hasOnlyTracking: Bool {
    !hasKnownParameter && encodedParameters.allSatisfy { $0.dropFirst(2).contains(UInt8(ascii: "=")) }
  }
}

extension HTTPFields {
  /// Why a request of S3 is refused whose body would be stored although it is only a part, or unchecked.
  package var unsupportedUpload: String? {
    if all("Upload-Complete").contains(where: { $0.hasPrefix("?0") }) {
      return "a value cannot be uploaded in parts by Upload-Complete; nothing was done"
    }
    return uncheckedTrailer
  }

  /// Why a request is refused whose body would be stored without its digest being checked.
  var uncheckedTrailer: String? {
    if all("Trailer").contains(where: { ["digest", "content-md5"].contains(where: $0.lowercased().contains) }) {
      return "a digest behind the value is not checked: send it in the head; nothing was done"
    }
    return nil
  }
}
