import KVHTTP

/// The page on which people look at a cluster, store and fetch: one document that has all it needs in it, and the fields that
/// confine it to that.
package struct Page: Sendable {
  /// The document from behind its first tag on, which is in its second line.
  private let rest: [UInt8]
  /// What goes with it in the head of an answer.
  package let fields: HTTPFields

  /// The scripts in the order in which they run, as one: what a file declares the later ones know.
  private static let scripts = [
    PackageResources.format_js, PackageResources.node_js, PackageResources.keys_js, PackageResources.place_js,
    PackageResources.alarms_js, PackageResources.cluster_js, PackageResources.figures_js, PackageResources.hosts_js,
    PackageResources.plots_js, PackageResources.values_js, PackageResources.listing_js, PackageResources.search_js,
    PackageResources.keyboard_js, PackageResources.preview_js, PackageResources.commands_js,
    PackageResources.details_js, PackageResources.dialogs_js, PackageResources.jobs_js, PackageResources.moves_js,
    PackageResources.leftovers_js, PackageResources.resumable_js, PackageResources.uploads_js,
    PackageResources.drops_js, PackageResources.rights_js, PackageResources.buckets_js, PackageResources.rules_js,
    PackageResources.access_js, PackageResources.versions_js,
    PackageResources.page_js,
  ]

  /// Puts the files together. `digest` is SHA-256.
  package init(digest: ([UInt8]) -> [UInt8]) {
    // What is for narrow windows overrides the rest.
    let style = PackageResources.page_css + PackageResources.values_css + PackageResources.narrow_css
    let script = Array(Self.scripts.joined())
    rest = Self.filled(PackageResources.page_html, ["<style>": style, "<script>": script])
    fields = [
      "Content-Type": "text/html; charset=utf-8",
      "Content-Security-Policy": Self.policy(styleHash: digest(style), scriptHash: digest(script)),
      "X-Content-Type-Options": "nosniff", "Referrer-Policy": "no-referrer",
      "Cross-Origin-Opener-Policy": "same-origin",
    ]
  }

  /// Where the page finds values.
  package enum Values: Equatable, Sendable {
    /// Under the port that has served it.
    case here
    /// Under another port of the same host.
    case atPort(UInt16)
    /// Nowhere, as the node serves no page beside them.
    case nowhere
  }

  /// The document.
  package func text(values: Values) -> [UInt8] {
    let place =
      switch values {
      case .here: "here"
      case .atPort(let port): "\(port)"
      case .nowhere: "nowhere"
      }
    return Array("<!DOCTYPE html>\n<html lang=\"en\" data-values=\"\(place)\">\n".utf8) + rest
  }

  /// Nothing runs but the page's own script, which can make no HTML out of text, and nothing is loaded but from the node that
  /// served it. The frame is for the browser's viewer of PDFs, which gets them from the script.
  private static func policy(styleHash: [UInt8], scriptHash: [UInt8]) -> String {
    [
      "default-src 'none'", "script-src 'sha256-\(Base64.encode(scriptHash))'",
      "style-src 'sha256-\(Base64.encode(styleHash))'", "connect-src 'self'", "img-src 'self' data:",
      "media-src 'self'", "frame-src blob:", "base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'",
      "require-trusted-types-for 'script'", "trusted-types 'none'",
    ].joined(separator: "; ")
  }

  /// The document with the contents of some of its elements, which stand in it empty, each a tag on a line of its own.
  private static func filled(_ document: [UInt8], _ contents: [String: [UInt8]]) -> [UInt8] {
    var text: [UInt8] = []
    for line in document.split(separator: HTTPByte.lineFeed).dropFirst(2) {
      text += line
      text += contents[String(decoding: line, as: UTF8.self)] ?? [HTTPByte.lineFeed]
    }
    return text
  }
}
