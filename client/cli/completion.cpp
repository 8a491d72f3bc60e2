// Generates shell completion scripts from the parser's definitions, so that the two always agree.
#include <algorithm>
#include <map>
#include <set>

#include "command.hpp"
#include "display.hpp"

namespace kvstore::cli {
namespace {

struct Word {
  std::string text, description;
};

// The words that are valid after a given command.
struct Context {
  std::string path;  // "member add"; empty: no command yet
  std::vector<Word> words;
  bool files = false;  // file names are valid too
  const CLI::App* app = nullptr;
};

struct Definitions {
  std::vector<Context> contexts;
  std::set<std::string> paths;  // of all commands
  // The values that each option accepts, by a shell pattern for the command and the option,
  // because a name such as --count may be a flag of another command.
  std::map<std::string, std::vector<std::string>> choices;
};

// Marks options whose value is a file.
const std::string kFile = "<file>";

// "NAME:{json,table}" gives json and table.
std::vector<std::string> choices_of(const CLI::Option& option) {
  const std::string type = option.get_type_name();
  if (type == "PATH" || type == "FILE") return {kFile};
  const size_t open = type.find('{'), close = type.find('}');
  std::vector<std::string> out;
  if (open == std::string::npos || close == std::string::npos) return out;
  for (size_t begin = open + 1; begin < close;) {
    const size_t end = std::min(type.find(',', begin), close);
    out.push_back(type.substr(begin, end - begin));
    begin = end + 1;
  }
  return out;
}

void add_options(const CLI::App& app, Context* context, Definitions* definitions) {
  for (const CLI::Option* option : app.get_options([](const CLI::Option*) { return true; })) {
    if (option->get_positional()) {
      for (const auto& choice : choices_of(*option)) {
        if (choice == kFile) {
          context->files = true;
        } else {
          context->words.push_back({choice, ""});
        }
      }
      continue;
    }
    for (const std::string& name : option->get_lnames()) {
      context->words.push_back({"--" + name, option->get_description()});
      const bool takes_value = option->get_items_expected_max() > 0;
      const std::string command = app.get_parent() == nullptr ? "*" : "'" + context->path + "'";
      if (takes_value) definitions->choices[command + "--" + name] = choices_of(*option);
    }
  }
}

void collect(const CLI::App& app, const CLI::App* parent, const std::string& path,
             Definitions* out) {
  Context context{path, {}, false, &app};
  const auto commands = app.get_subcommands([](const CLI::App*) { return true; });
  for (const CLI::App* command : commands) {
    context.words.push_back({command->get_name(), command->get_description()});
  }
  add_options(app, &context, out);
  // The program's options may follow the command.
  if (parent != nullptr) add_options(*parent, &context, out);
  std::ranges::stable_sort(context.words, {}, &Word::text);
  const auto is_same = [](const Word& a, const Word& b) { return a.text == b.text; };
  context.words.erase(std::unique(context.words.begin(), context.words.end(), is_same),
                      context.words.end());
  out->contexts.push_back(std::move(context));
  if (!path.empty()) out->paths.insert(path);
  for (const CLI::App* command : commands) {
    std::vector<std::string> names = command->get_aliases();
    names.push_back(command->get_name());
    for (const std::string& name : names) {
      collect(*command, parent == nullptr ? &app : parent, (path.empty() ? "" : path + " ") + name,
              out);
    }
  }
}

template <typename Range, typename Text>
std::string joined(const Range& range, const char* separator, Text text) {
  std::string out;
  for (const auto& element : range) out += (out.empty() ? "" : separator) + text(element);
  return out;
}

// Returns script code shared by bash and zsh.  It finds the current command (`command`) and the
// option that is waiting for a value (`expects`).
std::string scanner(const Definitions& definitions) {
  const auto name_of = [](const auto& entry) { return entry.first; };
  return R"(    [[ $word == '=' ]] && continue
    if [[ -n $expects ]]; then
      expects=''
      continue
    fi
    [[ $word == -- ]] && return 0
    case $command$word in
      )" +
         joined(definitions.choices, " | ", name_of) +
         R"() expects=$command$word ;;
      *)
        case "${command:+$command }$word" in
          )" +
         joined(definitions.paths, " | ", quoted) + R"() command="${command:+$command }$word" ;;
        esac
        ;;
    esac
)";
}

std::string bash_script(const Definitions& definitions) {
  std::string out = R"(# bash completion, written by "kvstore-client completion bash".
_kvstore_client() {
  local cur=${COMP_WORDS[COMP_CWORD]} command='' expects='' candidates='' files='' word
  COMPREPLY=()
  for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
)" + scanner(definitions) +
                    R"(  done
  [[ $cur == '=' ]] && cur=''
  case $expects in
)";
  for (const auto& [option, choices] : definitions.choices) {
    if (choices.empty()) continue;
    out += "    " + option + ") ";
    if (choices.front() == kFile) {
      out +=
          "compopt -o filenames 2>/dev/null || :; mapfile -t COMPREPLY < <(compgen -f -- "
          "\"$cur\"); "
          "return 0 ;;\n";
    } else {
      out += "candidates=" + quoted(joined(choices, " ", std::identity())) + " ;;\n";
    }
  }
  out += R"(    ?*) return 0 ;;
    '')
      case $command in
)";
  for (const Context& context : definitions.contexts) {
    out += "        " + quoted(context.path) + ") candidates=" +
           quoted(joined(context.words, " ", [](const Word& w) { return w.text; })) +
           (context.files ? " files=1 ;;\n" : " ;;\n");
  }
  out += R"(      esac
      ;;
  esac
  mapfile -t COMPREPLY < <(compgen -W "$candidates" -- "$cur")
  if [[ -n $files ]]; then
    compopt -o filenames 2>/dev/null || :
    mapfile -t -O "${#COMPREPLY[@]}" COMPREPLY < <(compgen -f -- "$cur")
  fi
}
complete -F _kvstore_client kvstore-client
)";
  return out;
}

// Formats "name:description" for zsh's _describe.
std::string described(const Word& word) {
  return quoted(word.description.empty() ? word.text : word.text + ":" + word.description);
}

std::string zsh_script(const Definitions& definitions) {
  std::string out = R"(#compdef kvstore-client
# zsh completion, written by "kvstore-client completion zsh".
_kvstore_client() {
  local cur=${words[CURRENT]} command='' expects='' files='' word
  local -a candidates
  for word in "${(@)words[2,CURRENT-1]}"; do
)" + scanner(definitions) +
                    R"(  done
  if [[ -z $expects && $cur == --*=* ]]; then
    expects=$command${cur%%=*}
    compset -P '*='
  fi
  case $expects in
)";
  for (const auto& [option, choices] : definitions.choices) {
    if (choices.empty()) continue;
    out += "    " + option + ") ";
    out += choices.front() == kFile ? std::string("_files; return 0 ;;\n")
                                    : "candidates=(" + joined(choices, " ", quoted) + ") ;;\n";
  }
  out += R"(    ?*) return 0 ;;
    '')
      case $command in
)";
  for (const Context& context : definitions.contexts) {
    out += "        " + quoted(context.path) + ") candidates=(" +
           joined(context.words, " ", described) + (context.files ? ") files=1 ;;\n" : ") ;;\n");
  }
  out += R"(      esac
      ;;
  esac
  _describe -o argument candidates
  [[ -n $files ]] && _files
}
if [[ ${funcstack[1]} == _kvstore_client ]]; then
  _kvstore_client "$@"
elif (( $+functions[compdef] )); then
  compdef _kvstore_client kvstore-client
fi
)";
  return out;
}

// Returns the arguments of fish's `complete` for an option or a positional argument.
std::string fish_arguments(const CLI::Option& option) {
  std::string out;
  for (const std::string& name : option.get_lnames()) {
    out += " -l " + name + " -d " + quoted(option.get_description());
    if (option.get_items_expected_max() > 0) out += " -r";
  }
  const std::vector<std::string> choices = choices_of(option);
  if (choices == std::vector{kFile}) return out + " -F";
  return out + " -f -a '" + joined(choices, " ", std::identity()) + "'";
}

std::string fish_script(const Definitions& definitions) {
  // Unlike the other shells, fish needs the wildcard inside the quotes.
  const auto pattern = [](const auto& entry) {
    return entry.first.starts_with('*') ? quoted(entry.first) : entry.first;
  };
  std::string out = R"(# fish completion, written by "kvstore-client completion fish".
function __kvstore_client_in --argument-names wanted
  set -l command ''
  set -l expects ''
  for word in (commandline -opc)[2..]
    if test -n "$expects"
      set expects ''
      continue
    end
    test "$word" = -- && return 1
    switch "$command$word"
      case )" + joined(definitions.choices, " ", pattern) +
                    R"(
        set expects 1
    end
    set -l path (string trim -- "$command $word")
    contains -- "$path" )" +
                    joined(definitions.paths, " ", quoted) + R"( && set command $path
  end
  test "$command" = "$wanted"
end
complete -c kvstore-client -n 'not contains -- -- (commandline -opc)' -f
)";
  const std::string always = "complete -c kvstore-client";
  for (const Context& context : definitions.contexts) {
    const std::string here = always + " -n \"__kvstore_client_in " + quoted(context.path) + '"';
    for (const CLI::App* command : context.app->get_subcommands({})) {
      out += here + " -a " + command->get_name() + " -d " +
             cli::quoted(command->get_description()) + "\n";
    }
    for (const CLI::Option* option : context.app->get_options()) {
      out += (context.path.empty() ? always : here) + fish_arguments(*option) + "\n";
    }
  }
  return out;
}

}  // namespace

std::string completion_script(const CLI::App& app, const std::string& shell) {
  Definitions definitions;
  collect(app, nullptr, "", &definitions);
  if (shell == "fish") return fish_script(definitions);
  return shell == "zsh" ? zsh_script(definitions) : bash_script(definitions);
}

}  // namespace kvstore::cli
