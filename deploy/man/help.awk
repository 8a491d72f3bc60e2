# Converts the output of CLI11's --help to roff.  `command` is the subcommand, or empty.
#
# The input has a description, a usage line, and paragraphs.  A paragraph may begin with a heading.
# A list item is indented by two spaces, and its text begins in column 31.

function escaped(text) {
  gsub(/\\/, "\\e", text)
  gsub(/-/, "\\-", text)
  gsub(/'/, "\\(aq", text)
  return "\\&" text
}

!usage && !/^Usage: / { description = description escaped($0) "\n"; next }

!usage {
  usage = escaped(substr($0, 8))
  if (command == "") print ".SH USAGE\n.B " usage
  else printf ".SS %s\n.B %s\n.PP\n%s", escaped(command), usage, description
  next
}

/^$/ { in_list = in_text = skipping = 0; next }

# Subcommands have their own sections.  The exit codes are the same for all of them.
/^Subcommands.*:$/ || (command != "" && /^Exit codes: 0 done/) { skipping = 1 }
skipping || /^  -h,--help/ { next }

/^[A-Z].*:$/ && !in_text {
  in_list = 1
  if (command == "") print ".SS " escaped(substr($0, 1, length($0) - 1))
  next
}

in_list && /^   / { sub(/^ +/, ""); print escaped($0); next }

in_list && /^  / {
  item = substr($0, 3)
  text = ""
  if (match(item, /  +/) || match(substr(item, 28), /^ [A-Z][a-z]* /)) {
    end = RSTART > 1 ? RSTART : 28
    text = substr(item, end)
    item = substr(item, 1, end - 1)
    sub(/^ +/, "", text)
  }
  print ".TP\n.B " escaped(item)
  if (text != "") print escaped(text)
  next
}

# Other lines keep their breaks, because they may be examples.
{
  print (in_text ? ".br" : ".PP") "\n" escaped($0)
  in_text = 1
}
