package cli_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/manual"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"
	"mvdan.cc/sh/v3/shell"
)

// typedEnv counts the steps of its page that a script has taken.
const typedEnv = "PAGE_TYPED"

// localCommands reach no host.
var localCommands = []string{"--help", "approve", "demo", "docs", "fmt", "lab", "modules", "runbooks", "runs", "show", "test", "validate"}

// pageStep is a command of a page, a diff block, or a file: a block that begins with the comment "# NAME.hcl" or "-- NAME.lua".
type pageStep struct {
	text   string
	isEdit bool
	status string // with which the page says that the command exits; "" is 0
	file   string // the name under which a block is saved
	shown  string // the output that the page shows after the command
}

// typePage is the command "page [-lab] [-spans] [-exact] [-until TEXT] FILE". It takes the steps of a page in their order,
// in the current folder: from where it last stopped, to the end or through the next step that contains TEXT. Their output
// is its own. A command that it cannot run fails the script, unless the script's file "untyped" has a line
// "COMMAND # REASON" for it.
func typePage(ts *testscript.TestScript, neg bool, args []string) {
	flags := flag.NewFlagSet("page", flag.ContinueOnError)
	onLab := flags.Bool("lab", false, "add --lab to what would reach hosts")
	spans := flags.Bool("spans", false, "also commands in sentences and tables")
	exact := flags.Bool("exact", false, "also save the files that the page shows, and require the output that it shows")
	until := flags.String("until", "", "")
	if flags.Parse(args) != nil || flags.NArg() != 1 || neg {
		ts.Fatalf("usage: page [-lab] [-spans] [-exact] [-until TEXT] FILE")
	}
	root := filepath.Dir(ts.Getenv("EXAMPLES"))
	steps := pageSteps(readPage(ts, root, flags.Arg(0)), *spans)
	if !*exact {
		steps = slices.DeleteFunc(steps, func(s pageStep) bool { return s.file != "" })
	}
	untyped := untypedOf(ts, textsOf(steps))
	from, _ := strconv.Atoi(ts.Getenv(typedEnv))
	count := len(steps) - from
	if *until != "" {
		count = 1 + slices.IndexFunc(steps[from:], func(s pageStep) bool { return strings.Contains(s.text, *until) })
		if count == 0 {
			ts.Fatalf("no further step of the page contains %q", *until)
		}
	}
	var output strings.Builder
	for _, step := range steps[from : from+count] {
		ts.Logf("$ %s", step.text)
		switch {
		case step.file != "":
			ts.Check(os.WriteFile(ts.MkAbs(step.file), []byte(step.text), 0o600))
		case step.isEdit:
			ts.Check(editSite(ts.MkAbs("."), step.text))
		case slices.Contains(untyped, step.text):
			checkExists(ts, root, strings.TrimPrefix(step.text, "sudo "))
		default:
			command, file, redirected := strings.Cut(recipe(ts, root, step.text), " > ")
			words, err := offline(command, *onLab)
			ts.Check(err)
			exitCode(ts, false, append([]string{cmp.Or(step.status, "0"), "pxrun"}, words...))
			output.WriteString(ts.ReadFile("stdout"))
			if *exact {
				ts.Check(checkShown(step.shown, ts.ReadFile("stdout")+ts.ReadFile("stderr")))
			}
			if redirected {
				ts.Check(os.WriteFile(ts.MkAbs(file), []byte(ts.ReadFile("stdout")), 0o600))
			}
		}
	}
	ts.Setenv(typedEnv, strconv.Itoa(from+count))
	_, err := ts.Stdout().Write([]byte(output.String()))
	ts.Check(err)
}

// readPage returns the text of FILE, or of the section FILE#ANCHOR.
func readPage(ts *testscript.TestScript, root, name string) string {
	if !strings.Contains(name, "#") {
		return ts.ReadFile(filepath.Join(root, name))
	}
	section, found := manual.Load(os.DirFS(filepath.Join(root, "docs")), "").Find(name)
	if !found || section.Page+section.Anchor != name {
		ts.Fatalf("the manual has no section %s", name)
	}
	return section.Text
}

// varying matches the parts of a line that differ between runs: site paths, run IDs, user@host, weekdays, durations and numbers.
var varying = regexp.MustCompile(`-i /\S+|\b[0-9A-Z]{26}\b|[\w.-]+@[\w.-]+|\b(Mon|Tue|Wed|Thu|Fri|Sat|Sun)\b|(\d[\d.]*(ms|s|m|h)?)+`)

// runRow matches a row of "pxrun runs" on a terminal. A run from before midnight has a date.
var runRow = regexp.MustCompile(`^ +[0-9A-Z]{6,} +(?:today|[A-Z][a-z]{2} +\d+) (.* )(\S+)\s*$`)

// maskRunRow hides the short ID, the day and the user's name in such a row.
func maskRunRow(line string) string {
	row := runRow.FindStringSubmatch(line)
	if row == nil {
		return line
	}
	actor := row[2]
	if actor != "schedule" {
		actor = "USER"
	}
	return "RUN DAY " + row[1] + actor
}

// checkShown fails if a line that a page shows is not printed. It ignores the order of the lines, because the order of the nodes varies.
func checkShown(shown, printed string) error {
	mask := func(line string) string {
		line = strings.ReplaceAll(line, "just now", "0m ago") // It is a duration too.
		return strings.Join(strings.Fields(varying.ReplaceAllString(maskRunRow(line), "#")), " ")
	}
	allowed := append(lists.Map(strings.Split(printed, "\n"), mask), "", "…")
	for line := range strings.Lines(shown) {
		if !slices.Contains(allowed, mask(line)) {
			return fmt.Errorf("the page shows a line that the command did not print: %s", line)
		}
	}
	return nil
}

// pageSteps lists a page's diff blocks and files, the lines of its sh blocks, and with spans its inline code that calls pxrun or make.
func pageSteps(page string, spans bool) (steps []pageStep) {
	code := regexp.MustCompile("(?ms)^( *)```(\\w*)\n(.*?)^ *```|`([^`]+)`")
	exits := regexp.MustCompile(`exits with (\d+)`)
	named := regexp.MustCompile(`^(?:#|--) ([\w-]+\.(?:hcl|lua))\n`)
	for _, m := range code.FindAllStringSubmatch(page, -1) {
		indent, language, block, span := m[1], m[2], m[3], m[4]
		lines := ""
		switch {
		case language == "diff":
			steps = append(steps, pageStep{text: strings.ReplaceAll("\n"+block, "\n"+indent, "\n")[1:], isEdit: true})
		case (language == "hcl" || language == "lua") && named.MatchString(block):
			steps = append(steps, pageStep{text: block, file: named.FindStringSubmatch(block)[1]})
		case language == "text" && len(steps) > 0:
			steps[len(steps)-1].shown += block
		case language == "sh":
			lines = block
		case spans && regexp.MustCompile(`^(\./)?(pxrun|make)\s`).MatchString(span):
			lines = strings.ReplaceAll(span, "\n", " ")
		}
		for line := range strings.Lines(lines) {
			command, comment, _ := strings.Cut(line, "#")
			step := pageStep{text: strings.TrimSpace(command)}
			if said := exits.FindStringSubmatch(comment); said != nil {
				step.status = said[1]
			}
			if step.text != "" {
				steps = append(steps, step)
			}
		}
	}
	return steps
}

func textsOf(steps []pageStep) []string {
	return lists.Map(steps, func(s pageStep) string { return s.text })
}

// editSite makes the edits of a diff block. Each hunk must fit one place in the HCL files of the folder.
func editSite(folder, diff string) error {
	files, err := filepath.Glob(filepath.Join(folder, "*.hcl"))
	if err != nil {
		return err
	}
	for _, hunk := range regexp.MustCompile(`(?m)^@@.*\n`).Split(diff, -1) {
		if hunk == "" {
			continue
		}
		before, after := sidesOf(hunk)
		places := 0
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			places += len(before.FindAll(text, -1))
			if err := os.WriteFile(file, before.ReplaceAllLiteral(text, []byte(after)), 0o600); err != nil {
				return err
			}
		}
		if places != 1 {
			return fmt.Errorf("this edit fits %d places of the site:\n%s", places, hunk)
		}
	}
	return nil
}

// sidesOf gives the lines that a hunk replaces, however they are spaced, and their replacement.
func sidesOf(hunk string) (before *regexp.Regexp, after string) {
	pattern := "(?m)^"
	for line := range strings.Lines(hunk) {
		text := cmp.Or(line[1:], "\n")
		if line[0] != '+' {
			pattern += " *" + strings.Join(strings.Fields(regexp.QuoteMeta(text)), " +") + "\n"
		}
		if line[0] != '-' {
			after += text
		}
	}
	return regexp.MustCompile(pattern), after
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
func offline(command string, onLab bool) ([]string, error) {
	unquoted := regexp.MustCompile(`'[^']*'`).ReplaceAllString(command, "")
	words, err := shell.Fields(command, func(string) string { return "" })
	if err != nil || len(words) < 2 || words[0] != "pxrun" || strings.ContainsAny(unquoted, "\n|&;<>$") {
		return nil, errors.New("not a plain command of pxrun; list it in the file untyped: " + command)
	}
	own := words
	if end := slices.Index(words, "--"); end >= 0 {
		own = words[:end]
	}
	switch {
	case slices.Contains(localCommands, words[1]), slices.Contains(own, "--example"), slices.Contains(own, "--lab"):
	case onLab:
		words = slices.Insert(words, len(own), "--lab")
	default:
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
	require.Equal(t, []string{"cd site", "pxrun status"}, textsOf(pageSteps(page, false)))
	all := textsOf(pageSteps(page, true))
	require.Equal(t, []string{"make demo", "cd site", "pxrun status", "pxrun plan --lab", "pxrun runs | head"}, all)
	for _, command := range all {
		_, err := offline(command, false)
		require.Equal(t, command == "pxrun plan --lab", err == nil, command)
	}
}

func TestTheStepsOfAHowTo(t *testing.T) {
	const page = "1. Edit.\n   ```diff\n    a {\n   -  id = 1\n   +  id = 2\n   ```\n" +
		"```sh\npxrun exec -- 'id | wc' --lab # exits with 2\n```\n"
	steps := pageSteps(page, false)
	require.Len(t, steps, 2)

	folder := t.TempDir()
	file := filepath.Join(folder, "site.hcl")
	require.NoError(t, os.WriteFile(file, []byte("a {\n  id   = 1\n}\nb {\n  id = 1\n}\n"), 0o600))
	require.NoError(t, editSite(folder, steps[0].text))
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, "a {\n  id = 2\n}\nb {\n  id = 1\n}\n", string(text))
	require.ErrorContains(t, editSite(folder, steps[0].text), "fits 0 places")
	require.ErrorContains(t, editSite(folder, "-}\n"), "fits 2 places")

	require.Equal(t, "2", steps[1].status)
	words, err := offline(steps[1].text, true)
	require.NoError(t, err)
	require.Equal(t, []string{"exec", "--lab", "--", "id | wc", "--lab"}, words)
	_, err = offline(steps[1].text, false)
	require.ErrorContains(t, err, "would connect to real hosts")
}
