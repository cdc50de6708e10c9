/// Patches ArgumentParser's shell completion scripts with safe functions for completing keys.
///
/// Any client can choose keys, and ArgumentParser's scripts trust the completions. The bash script passes them to
/// `compgen -W`, which runs any commands in them, and the zsh script treats colons and backslashes as syntax. The
/// replacement functions never evaluate a key. They pass the unquoted word before the cursor to kvctl in
/// `KeyCompletion.wordVariable`.
enum CompletionScript {
  /// Returns the patched version of a script that ArgumentParser generated, or nil if `text` is not a completion
  /// script.
  static func replacing(_ text: String) -> String? {
    if text.hasPrefix("#!/bin/bash\n") { return bash(text) }
    if text.hasPrefix("#compdef ") {
      return replacing("__kvctl_custom_complete() {", through: "}", in: text, by: zshKeys)
    }
    guard text.hasPrefix("function __kvctl_") else { return nil }
    return fish(text)
  }

  /// Patches the fish script. Some commands have `--version ID` in addition to ArgumentParser's `--version`; fish
  /// rejects a duplicate name, and the script would loop forever.
  private static func fish(_ script: String) -> String {
    let lines = script.split(separator: "\n", omittingEmptySubsequences: false).map { line in
      line.contains(" 'version=' ") ? line.replacing(" 'version' ", with: " ") : line
    }
    return replacing(
      "function __kvctl_custom_completion", through: "end", in: lines.joined(separator: "\n"), by: fishKeys)
  }

  private static func bash(_ script: String) -> String {
    let (opening, closing) = (#"__kvctl_add_completions -W "$(__kvctl_custom_complete "#, #")""#)
    let lines = script.split(separator: "\n", omittingEmptySubsequences: false).map { line in
      line.contains(opening) ? line.replacing(opening, with: "__kvctl_add_keys ").dropLast(closing.count) : line
    }
    let text = lines.joined(separator: "\n").replacing(" -F _kvctl kvctl", with: " -F __kvctl_complete_line kvctl")
    // Remove the original function, so that a call that a later ArgumentParser writes differently completes nothing.
    return replacing("__kvctl_custom_complete() {", through: "}", in: text, by: bashKeys)
  }

  private static func replacing(_ first: String, through last: String, in script: String, by text: String) -> String {
    var lines = script.split(separator: "\n", omittingEmptySubsequences: false)
    guard let start = lines.firstIndex(of: first[...]), let end = lines[start...].firstIndex(of: last[...]) else {
      preconditionFailure("ArgumentParser's script has no \(first)")
    }
    lines[start...end] = [text[...]]
    return lines.joined(separator: "\n")
  }

  private static let bashKeys = #"""
    # Splits a text into line_words, without their quoting and without expanding anything. open_quote is the quote that is
    # still open at its end. The last word is empty if the text ends in a blank.
    __kvctl_split() {
        local char word='' is_begun='' is_escaped=''
        local -i index
        line_words=() open_quote=''
        for ((index = 0; index < ${#1}; index++)); do
            char="${1:index:1}"
            if [[ -n "${is_escaped}" ]]; then
                if [[ -n "${open_quote}" && "${char}" != [\$\`\"\\] ]]; then word+=\\; fi
                word+="${char}" is_escaped=''
            elif [[ "${char}" == "${open_quote}" ]]; then
                open_quote=''
            elif [[ "${char}" == \\ && "${open_quote}" != \' ]]; then
                is_escaped=1 is_begun=1
            elif [[ -z "${open_quote}" && "${char}" == [\'\"] ]]; then
                open_quote="${char}" is_begun=1
            elif [[ -z "${open_quote}" && "${char}" == [[:space:]] ]]; then
                if [[ -n "${is_begun}" ]]; then line_words+=("${word}"); fi
                word='' is_begun=''
            else
                word+="${char}" is_begun=1
            fi
        done
        line_words+=("${word}")
    }

    # Sets quoted to a text as it must be typed after open_quote.
    __kvctl_quote() {
        local char escaped special=$'\\ !"#$&\'()*;<>?[]^`{|}~'
        local -i index
        quoted="${1}"
        case "${open_quote}" in
        \') special=\' ;;
        \") special='\"$`!' ;;
        esac
        for ((index = 0; index < ${#special}; index++)); do
            char="${special:index:1}"
            escaped="\\${char}"
            # A backslash does not work for these two inside the quotes.
            if [[ "${char}" == [\'!] ]]; then escaped="${open_quote}${escaped}${open_quote}"; fi
            quoted="${quoted//"${char}"/"${escaped}"}"
        done
    }

    __kvctl_add_keys() {
        local -a line_words words
        local open_quote quoted key word kept
        __kvctl_split "${COMP_LINE}"
        words=("${line_words[@]}")
        __kvctl_split "${COMP_LINE:0:COMP_POINT}"
        word="${line_words[${#line_words[@]} - 1]}"
        # Readline replaces only the end of the word, from an open quote, a colon or the like on.
        __kvctl_split "${COMP_LINE:0:COMP_POINT - ${#cur}}"
        kept="${line_words[${#line_words[@]} - 1]}"
        compopt +o filenames +o default +o bashdefault 2>/dev/null
        while IFS='' read -r key; do
            [[ -n "${key}" && "${key}" == "${word}"* ]] || continue
            if [[ "${key}" == */ ]]; then compopt -o nospace 2>/dev/null; fi
            # The second TAB only shows the keys.
            if [[ "${COMP_TYPE-}" == 63 ]]; then
                COMPREPLY+=("${key}")
                continue
            fi
            __kvctl_quote "${key:${#kept}}"
            # Readline takes a quote at the start for the one that is there, and one at the end for the closing one.
            if [[ -n "${open_quote}" && "${quoted}" == "${open_quote}"* ]]; then quoted="${open_quote}${quoted}"; fi
            COMPREPLY+=("${quoted}${open_quote}")
        done < <(KVCTL_COMPLETING=":${word}" "${COMP_WORDS[0]}" "${@}" "${words[@]}" 2>/dev/null; echo)
    }

    # Bash also splits COMP_WORDS at colons and equals signs, which keys and addresses have.
    __kvctl_complete_line() {
        local -a line_words
        local open_quote
        __kvctl_split "${COMP_LINE:0:COMP_POINT}"
        local -a COMP_WORDS=("${line_words[@]}")
        local -i COMP_CWORD="${#line_words[@]} - 1"
        _kvctl "${1}" "${2}" "${line_words[COMP_CWORD - 1]}"
    }
    """#

  private static let zshKeys = #"""
    __kvctl_custom_complete() {
        local -r word="${(Q):-${compstate[quote]}${PREFIX}${compstate[quote][-1]}}"
        local -a keys
        keys=("${(@f)"$(KVCTL_COMPLETING=":${word}" "${command_name}" "${@}" "${(@Q)command_line}" 2>/dev/null)"}")
        # The last line only marks the end.
        keys[-1]=()
        # The caller has switched this off, and compadd quotes an exclamation mark only while it is on.
        setopt localoptions
        options[banghist]="${_comp_caller_options[banghist]:-on}"
        compadd -S '' -- "${(@M)keys:#*/}"
        compadd -- "${(@)keys:#*/}"
        (( compstate[nmatches] ))
    }
    """#

  private static let fishKeys = #"""
    function __kvctl_custom_completion
        set -lx SAP_SHELL fish
        set -lx KVCTL_COMPLETING ":$(string unescape -- "$(commandline -ct)")"
        set -l tokens (commandline -op)
        command $tokens[1] $argv $tokens 2>/dev/null
    end
    """#
}
