package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/docwidth"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

// TestReferenceIsCurrent compares docs/reference/cli.md with the commands. Run with -update to rewrite it.
func TestReferenceIsCurrent(t *testing.T) {
	want := commandsPage(t)
	path := filepath.Join("..", "docs", "reference", "cli.md")
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(want), 0o644))
	}
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, want, string(have), "docs/reference/cli.md is stale: make generate")
}

func TestReferenceNamesEveryCommandAndFlag(t *testing.T) {
	page := commandsPage(t)
	everyCommand(t, func(cmd *cobra.Command) {
		require.Contains(t, page, "\n## "+cmd.CommandPath()+"\n")
		for _, f := range visibleFlags(cmd) {
			require.Regexp(t, `--`+f.Name+` .*`+regexp.QuoteMeta(strings.ReplaceAll(f.Usage, "`", "")), page, cmd.CommandPath())
		}
	})
}

const commandsHead = `<!-- Generated from the commands; do not edit. Run: make generate -->

# Commands

` + "`pxrun help COMMAND`" + ` adds examples, and lists all flags and exit statuses of that command.
`

// sharedSentences are in the help of several commands. The page has them once.
var sharedSentences = []string{
	"PATH is a file or folder of the site. The default is the value of -i, or the current folder.",
	"RUN is a run ID, or the first or last characters of an ID.",
	clustersHelp,
}

var (
	exampleLines = regexp.MustCompile(`(?m)(^  pxrun .*\n)+`)
	// An indented block ends at the first line without an indent. Any other paragraph ends at an empty or indented line.
	paragraphs = regexp.MustCompile(`(?m)(^  .*\n+)+|(^ ?\S.*\n)+`)
	starred    = regexp.MustCompile(`'[^' ]*\*[^' ]*'|\*\S+`)
)

func commandsPage(t *testing.T) string {
	t.Helper()
	var commands []*cobra.Command
	everyCommand(t, func(cmd *cobra.Command) { commands = append(commands, cmd) })
	shared := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(runOptions).flags(shared)
	useInputParsers(commandWith(shared))

	var b strings.Builder
	b.WriteString(commandsHead + "\n## Exit status\n\n| exit code | meaning |\n|---|---|\n")
	for _, known := range exitCodes {
		fmt.Fprintf(&b, "| %d | %s |\n", known.code, known.text)
	}
	fmt.Fprintf(&b, "\n## Shared arguments\n%s", asMarkdown(strings.Join(sharedSentences, "\n\n")))
	fmt.Fprintf(&b, "\n## Shared flags\n\nMost commands that read a site take these flags, where they apply. All commands take the flags of [`pxrun`](#pxrun).\n")
	fmt.Fprintf(&b, "\n```text\n%s```\n", showAsSwitches(shared).FlagUsages())
	describedIn := map[string]string{}
	for _, cmd := range commands {
		own := lists.Filter(visibleFlags(cmd), func(f *pflag.Flag) bool {
			other := shared.Lookup(f.Name)
			return other == nil || flagKey(other) != flagKey(f)
		})
		usages, references := flagsOnce(cmd, own, describedIn)
		fmt.Fprintf(&b, "\n## %s\n%s%s%s", cmd.CommandPath(), usageLine(cmd), asMarkdown(ownHelp(cmd)+"\n\n"+usages), references)
	}
	return docwidth.Fit(b.String())
}

func commandWith(flags *pflag.FlagSet) *cobra.Command {
	cmd := &cobra.Command{}
	cmd.Flags().AddFlagSet(flags)
	return cmd
}

func visibleFlags(cmd *cobra.Command) (flags []*pflag.Flag) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			flags = append(flags, f)
		}
	})
	return flags
}

func flagKey(f *pflag.Flag) string { return f.Name + "\n" + f.Usage + "\n" + f.DefValue }

// usageLine is empty for a command without arguments, which its heading shows.
func usageLine(cmd *cobra.Command) string {
	line := strings.TrimSuffix(cmd.UseLine(), " [flags]")
	if line == cmd.CommandPath() {
		return ""
	}
	return "\n`" + line + "`\n"
}

// ownHelp is a command's help without its exit statuses, its examples and the shared sentences.
// An example stays if a sentence introduces it with a colon.
func ownHelp(cmd *cobra.Command) string {
	help, _, _ := strings.Cut(cmd.Long, "Exit status:\n")
	help = strings.Replace(help, "\n\nExamples for --example:\n"+exampleList(), "", 1)
	for _, sentence := range sharedSentences {
		anyWrapping := strings.Join(lists.Map(strings.Fields(sentence), regexp.QuoteMeta), `\s+`)
		help = regexp.MustCompile(anyWrapping+` ?`).ReplaceAllString(help, "")
	}
	for _, place := range slices.Backward(exampleLines.FindAllStringIndex(help, -1)) {
		if !strings.HasSuffix(strings.TrimSpace(help[:place[0]]), ":") {
			help = help[:place[0]] + help[place[1]:]
		}
	}
	return strings.TrimSpace(help)
}

// asMarkdown makes code blocks of the indented lines of a help text, and code spans of the patterns.
func asMarkdown(help string) (text string) {
	for _, paragraph := range paragraphs.FindAllString(help+"\n", -1) {
		if strings.HasPrefix(paragraph, "  ") {
			text += "\n```text\n" + strings.TrimRight(paragraph, "\n") + "\n```\n"
		} else {
			text += "\n" + starred.ReplaceAllString(strings.Join(strings.Fields(paragraph), " "), "`$0`") + "\n"
		}
	}
	return text
}

// flagsOnce describes the flags of a command. For a long description that an earlier command has, it refers to that command.
func flagsOnce(cmd *cobra.Command, flags []*pflag.Flag, describedIn map[string]string) (usages, references string) {
	const shortestShared = 7 // words
	described := pflag.NewFlagSet("", pflag.ContinueOnError)
	var sources []string
	names := map[string][]string{}
	for _, f := range flags {
		if first := describedIn[flagKey(f)]; first != "" && len(strings.Fields(f.Usage)) >= shortestShared {
			sources = lists.AppendNew(sources, first)
			names[first] = append(names[first], "`--"+f.Name+"`")
			continue
		}
		describedIn[flagKey(f)] = cmd.CommandPath()
		described.AddFlag(f)
	}
	for _, source := range sources {
		references += fmt.Sprintf("\n%s: as in [`%s`](#%s).\n", list(names[source]), strings.TrimPrefix(source, "pxrun "), strings.ReplaceAll(source, " ", "-"))
	}
	return showAsSwitches(described).FlagUsages(), references
}
