package cli_test

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"
)

// typedEnv counts the commands of its page that a script has typed.
const typedEnv = "PAGE_TYPED"

// typePage is the command "page [-spans] [-until TEXT] FILE". It types the commands of a page in their order, in the
// current folder: from where it last stopped, to the end or through the next command that contains TEXT. Their output
// is its own. A command that it cannot run fails the script, unless the script's file "untyped" has a line
// "COMMAND # REASON" for it.
func typePage(ts *testscript.TestScript, neg bool, args []string) {
	flags := flag.NewFlagSet("page", flag.ContinueOnError)
	spans, until := flags.Bool("spans", false, "also commands in sentences and tables"), flags.String("until", "", "")
	if flags.Parse(args) != nil || flags.NArg() != 1 || neg {
		ts.Fatalf("usage: page [-spans] [-until TEXT] FILE")
	}
	root := filepath.Dir(ts.Getenv("EXAMPLES"))
	commands := commandsOf(ts.ReadFile(filepath.Join(root, flags.Arg(0))), *spans)
	untyped := untypedOf(ts, commands)
	from, _ := strconv.Atoi(ts.Getenv(typedEnv))
	count := len(commands) - from
	if *until != "" {
		count = 1 + slices.IndexFunc(commands[from:], func(c string) bool { return strings.Contains(c, *until) })
		if count == 0 {
			ts.Fatalf("no further command of the page contains %q", *until)
		}
	}
	var output strings.Builder
	for _, command := range commands[from : from+count] {
		ts.Logf("$ %s", command)
		if slices.Contains(untyped, command) {
			checkExists(ts, root, command)
			continue
		}
		words, err := offline(recipe(ts, root, command))
		ts.Check(err)
		ts.Check(ts.Exec("pxrun", words...))
		output.WriteString(ts.ReadFile("stdout"))
	}
	ts.Setenv(typedEnv, strconv.Itoa(from+count))
	_, err := ts.Stdout().Write([]byte(output.String()))
	ts.Check(err)
}

// commandsOf lists the lines of a page's sh blocks, and with spans its inline code that calls pxrun or make.
func commandsOf(page string, spans bool) (commands []string) {
	for _, m := range regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```|`([^`]+)`").FindAllStringSubmatch(page, -1) {
		lines := ""
		switch {
		case m[1] == "sh":
			lines = m[2]
		case spans && regexp.MustCompile(`^(\./)?(pxrun|make)\s`).MatchString(m[3]):
			lines = strings.ReplaceAll(m[3], "\n", " ")
		}
		for line := range strings.Lines(lines) {
			if command, _, _ := strings.Cut(line, "#"); strings.TrimSpace(command) != "" {
				commands = append(commands, strings.TrimSpace(command))
			}
		}
	}
	return commands
}

// untypedOf reads the script's exceptions. Each must have a reason, and be on the page.
func untypedOf(ts *testscript.TestScript, commands []string) (untyped []string) {
	text, err := os.ReadFile(filepath.Join(ts.Getenv("WORK"), "untyped"))
	if !errors.Is(err, os.ErrNotExist) {
		ts.Check(err)
	}
	for line := range strings.Lines(string(text)) {
		command, reason, _ := strings.Cut(line, "#")
		command = strings.TrimSpace(command)
		if strings.TrimSpace(reason) == "" || !slices.Contains(commands, command) {
			ts.Fatalf("untyped: %q has no reason, or is not on the page", command)
		}
		untyped = append(untyped, command)
	}
	return untyped
}

// checkExists fails for a target that make lacks, or a command or flag that pxrun lacks.
func checkExists(ts *testscript.TestScript, root, command string) {
	if words := strings.Fields(recipe(ts, root, command)); len(words) > 1 && words[0] == "pxrun" {
		ts.Check(ts.Exec("pxrun", append(words[1:], "--help")...))
		if !strings.Contains(ts.ReadFile("stdout"), "Usage:\n  pxrun "+words[1]) {
			ts.Fatalf("pxrun has no command %s", words[1])
		}
	}
}

// recipe is what "make TARGET" does once pxrun is built. Any other command stays as it is.
func recipe(ts *testscript.TestScript, root, command string) string {
	if target, ok := strings.CutPrefix(command, "make "); ok {
		rule := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(target) + `:.*\n(?:ifdef .*\n)?((?:\t.*\n)+)`)
		m := rule.FindStringSubmatch(ts.ReadFile(filepath.Join(root, "Makefile")))
		if m == nil {
			ts.Fatalf("the Makefile has no target %s", target)
		}
		command = strings.Trim(m[1], "\t@\n")
	}
	return strings.TrimPrefix(command, "./")
}

// offline gives the arguments of a command of pxrun that reaches no real host, with the flags that stand in for a
// person at the terminal.
func offline(command string) ([]string, error) {
	words := strings.Fields(command)
	if len(words) < 2 || words[0] != "pxrun" || strings.ContainsAny(command, "\n|&;<>$'\"") {
		return nil, errors.New("not a plain command of pxrun; list it in the file untyped: " + command)
	}
	local := slices.Contains([]string{"--help", "approve", "demo", "lab", "modules", "runbooks", "runs", "validate"}, words[1])
	if !local && !slices.Contains(words, "--example") && !slices.Contains(words, "--lab") {
		return nil, errors.New("would connect to real hosts; add --lab, or list it in the file untyped: " + command)
	}
	person := map[string][]string{
		"apply": {"--auto-approve"}, "run": {"--auto-approve"}, "maintenance": {"--auto-approve", "--detach"},
	}
	return slices.Insert(words[1:], 1, person[words[1]]...), nil
}

func TestNoCommandOfAPageIsPassedOver(t *testing.T) {
	const page = "`make demo`, `soak`\n```sh\ncd site # a folder\n\npxrun status\n```\n" +
		"```hcl\nrun = \"`make no`\"\n```\n| `pxrun plan\n--lab` | `pxrun runs | head` |\n"
	require.Equal(t, []string{"cd site", "pxrun status"}, commandsOf(page, false))
	all := commandsOf(page, true)
	require.Equal(t, []string{"make demo", "cd site", "pxrun status", "pxrun plan --lab", "pxrun runs | head"}, all)
	for _, command := range all {
		_, err := offline(command)
		require.Equal(t, command == "pxrun plan --lab", err == nil, command)
	}
}
