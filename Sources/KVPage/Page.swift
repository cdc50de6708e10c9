import KVHTTP

/// The web interface for inspecting a cluster and for storing and fetching values. It consists of one self-contained
/// HTML document, and the header fields that keep the browser from loading anything else.
package struct Page: Sendable {
  /// The document without its first two lines (the doctype and the `<html>` tag), which `text` generates.
  private let rest: [UInt8]
  /// The header fields to send with the document.
  package let fields: HTTPFields

  /// The scripts in execution order. They are concatenated into one, so each file can use the declarations of earlier
  /// files.
  private static let scripts = [
    PackageResources.format_js, PackageResources.node_js, PackageResources.keys_js, PackageResources.place_js,
    PackageResources.alarms_js, PackageResources.cluster_js, PackageResources.figures_js, PackageResources.hosts_js,
    PackageResources.plots_js, PackageResources.values_js, PackageResources.listing_js, PackageResources.search_js,
    PackageResources.keyboard_js, PackageResources.preview_js, PackageResources.commands_js,
    PackageResources.details_js, PackageResources.dialogs_js, PackageResources.jobs_js, PackageResources.moves_js,
    PackageResources.leftovers_js, PackageResources.resumable_js, PackageResources.uploads_js,
    PackageResources.drops_js, PackageResources.rights_js, PackageResources.buckets_js, PackageResources.rules_js,
    PackageResources.setup_js, PackageResources.access_js, PackageResources.versions_js,
    PackageResources.page_js,
  ]

  /// Assembles the document from the embedded files. `digest` must compute SHA-256.
  package init(digest: ([UInt8]) -> [UInt8]) {
    // The styles for narrow windows come last, so that they override the others.
    let sheets = [PackageResources.page_css, PackageResources.values_css, PackageResources.narrow_css]
    let (style, script) = (sheets.flatMap(SourceText.compacted), Self.scripts.flatMap(SourceText.compacted))
    rest = Self.filled(PackageResources.page_html, ["<style>": style, "<script>": script])
    fields = [
      "Content-Type": "text/html; charset=utf-8",
      "Content-Security-Policy": Self.policy(styleHash: digest(style), scriptHash: digest(script)),
      "X-Content-Type-Options": "nosniff", "Referrer-Policy": "no-referrer",
      "Cross-Origin-Opener-Policy": "same-origin",
    ]
  }

  /// The port on which the page can access values.
  package enum Values: Equatable, Sendable {
    /// The port that served the page.
    case here
    /// Another port of the same host.
    case atPort(UInt16)
    /// None, because the node does not serve the page on the port for values.
    case nowhere
  }

  /// Returns the complete document.
  package func text(values: Values) -> [UInt8] {
    let place =
      switch values {
      case .here: "here"
      case .atPort(let port): "\(port)"
      case .nowhere: "nowhere"
      }
    return Array("<!DOCTYPE html>\n<html lang=\"en\" data-values=\"\(place)\">\n".utf8) + rest
  }

  /// Returns the Content-Security-Policy. Only the page's own script may run, it cannot turn text into HTML, and
  /// resources load only from the node that served the page. Blob frames are allowed for the browser's PDF viewer,
  /// which gets its files from the script.
  private static func policy(styleHash: [UInt8], scriptHash: [UInt8]) -> String {
    [
      "default-src 'none'", "script-src 'sha256-\(Base64.encode(scriptHash))'",
      "style-src 'sha256-\(Base64.encode(styleHash))'", "connect-src 'self'", "img-src 'self' data:",
      "media-src 'self'", "frame-src blob:", "base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'",
      "require-trusted-types-for 'script'", "trusted-types 'none'",
    ].joined(separator: "; ")
  }

  /// Returns the document without its first two lines, with `contents` inserted after the matching opening tags. Each
  /// such tag must be on a line of its own.
  private static func filled(_ document: [UInt8], _ contents: [String: [UInt8]]) -> [UInt8] {
    var text: [UInt8] = []
    for line in document.split(separator: HTTPByte.lineFeed).dropFirst(2) {
      text += line
      text += contents[String(decoding: line, as: UTF8.self)] ?? [HTTPByte.lineFeed]
    }
    return text
  }
}
