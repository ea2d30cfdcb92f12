package cli

import (
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/agext/levenshtein"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commandLine is a command line in parts. Unlike cobra's parser, it can hold unknown commands and flags.
type commandLine struct {
	cmd   *cobra.Command
	words []string
	flags []typedFlag
	// passed are the words after "--".
	passed []string
}

// typedFlag is a flag without its dashes. A shorthand has a name of one letter.
type typedFlag struct {
	name, value string
	hasValue    bool
}

func flagWith(name, value string) typedFlag { return typedFlag{name, value, true} }

// lookupFlag finds a command's own or inherited flag by name or shorthand.
func lookupFlag(cmd *cobra.Command, name string) *pflag.Flag {
	cmd.InitDefaultHelpFlag() // also adds the inherited flags
	if len(name) == 1 {
		return cmd.Flags().ShorthandLookup(name)
	}
	return cmd.Flags().Lookup(name)
}

func flagNames(cmd *cobra.Command) (names []string) {
	cmd.InitDefaultHelpFlag()
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	return names
}

// lookupFlagBelow is lookupFlag for a command and all of its subcommands.
func lookupFlagBelow(cmd *cobra.Command, name string) *pflag.Flag {
	found := lookupFlag(cmd, name)
	for _, child := range cmd.Commands() {
		if found == nil {
			found = lookupFlagBelow(child, name)
		}
	}
	return found
}

// takesValue reports whether the word after a flag is its value. The flag may be foreign or misspelled.
func takesValue(cmd *cobra.Command, name string) bool {
	flag := lookupFlag(cmd, name)
	if habit, known := findFlagHabit(name); flag == nil && known {
		return habit.takesValue
	}
	if flag == nil {
		flag = lookupFlagBelow(cmd.Root(), name)
	}
	if flag == nil {
		flag = lookupFlag(cmd, respell(name, flagNames(cmd)))
	}
	return flag != nil && flag.NoOptDefVal == ""
}

// respell finds the name that differs from a word by one letter or by the order of letters; "" if there is none.
// A more distant name may mean something else.
func respell(word string, names []string) string {
	name := diag.Suggest(word, names)
	letters := func(text string) string { return string(slices.Sorted(slices.Values([]byte(text)))) }
	if levenshtein.Distance(word, name, nil) == 1 || letters(word) == letters(name) {
		return name
	}
	return ""
}

var (
	oneDashWord = lazy.Compile(`^-[a-z][a-z-]+(=|$)`)
	shorthands  = lazy.Compile(`^[qvw]+[ino]?$`)
)

// expandOneDash accepts long flags with one dash, as Terraform writes them. pflag would read -out=FILE as -o ut=FILE.
func expandOneDash(root *cobra.Command, args []string) []string {
	cmd, _, _ := root.Find(args) // cobra reports an unknown command later
	args = slices.Clone(args)
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		if !strings.HasPrefix(args[i], "-") {
			continue
		}
		name, _, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		if oneDashWord.MatchString(args[i]) && !shorthands.MatchString(name) {
			if _, foreign := findFlagHabit(name); foreign || hasValue || lookupFlagBelow(root, name) != nil {
				args[i] = "-" + args[i]
			}
		}
		if !hasValue && takesValue(cmd, name) {
			i++
		}
	}
	return args
}

// splitCommandLine separates flags from other words. The command is the root, so the words begin with a command's name.
func splitCommandLine(root *cobra.Command, args []string) commandLine {
	line := commandLine{cmd: root}
	cmd, _, _ := root.Find(args)
	for i := 0; i < len(args); i++ {
		switch arg := args[i]; {
		case arg == "--":
			line.passed = args[i+1:]
			return line
		case len(arg) < 2 || arg[0] != '-':
			line.words = append(line.words, arg)
		default:
			line.flags = append(line.flags, splitFlags(cmd, arg)...)
			last := &line.flags[len(line.flags)-1]
			valueFollows := i+1 < len(args) && !strings.HasPrefix(args[i+1], "-") // --lab or --check must not vanish as a value
			if !last.hasValue && takesValue(cmd, last.name) && valueFollows {
				i++
				*last = flagWith(last.name, args[i])
			}
		}
	}
	return line
}

// splitFlags reads one word: a long flag, or a group of shorthands.
func splitFlags(cmd *cobra.Command, word string) (flags []typedFlag) {
	if long, isLong := strings.CutPrefix(word, "--"); isLong {
		name, value, hasValue := strings.Cut(long, "=")
		return []typedFlag{{name, value, hasValue}}
	}
	for i := 1; i < len(word); i++ {
		name, rest := word[i:i+1], word[i+1:]
		if rest != "" && takesValue(cmd, name) {
			return append(flags, flagWith(name, strings.TrimPrefix(rest, "=")))
		}
		flags = append(flags, typedFlag{name: name})
	}
	return flags
}

// is reports whether the command has one of these names, such as "lab up".
func (l *commandLine) is(names ...string) bool { return slices.Contains(names, commandName(l.cmd)) }

// values has an item for each use of the flags with these names.
func (l *commandLine) values(names ...string) (values []string) {
	for _, f := range l.flags {
		if slices.Contains(names, f.name) {
			values = append(values, f.value)
		}
	}
	return values
}

// removeFlags reports whether the line had one of the flags.
func (l *commandLine) removeFlags(names ...string) bool {
	before := len(l.flags)
	l.flags = slices.DeleteFunc(l.flags, func(f typedFlag) bool { return slices.Contains(names, f.name) })
	return len(l.flags) < before
}

// arguments are the words after "pxrun". All flags must exist.
func (l *commandLine) arguments() []string {
	args := append(strings.Fields(commandName(l.cmd)), l.words...)
	for _, f := range l.flags {
		name := "--" + f.name
		if len(f.name) == 1 {
			name = "-" + f.name
		}
		switch {
		case !f.hasValue:
			args = append(args, name)
		case takesValue(l.cmd, f.name):
			args = append(args, name, f.value)
		default:
			args = append(args, name+"="+f.value)
		}
	}
	if len(l.passed) > 0 {
		args = append(append(args, "--"), l.passed...)
	}
	return args
}

// String is the line as a shell reads it.
func (l *commandLine) String() string { return "pxrun " + shellescape.QuoteCommand(l.arguments()) }
