// Package admin lets a test act as an administrator who follows pxrun's advice. It reads only the text that pxrun prints,
// and compares the announced stops and losses with what the lab has seen.
package admin

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"mvdan.cc/sh/v3/shell"
)

var (
	remedyHeading = regexp.MustCompile(`(?m)^ *(?:Remedy|1\. Fix the cause):`)
	secondStep    = regexp.MustCompile(`(?m)^ +2\. `)
	// rollbackRow is a part of the plan, and not advice.
	rollbackRow  = regexp.MustCompile(`(?m)^  Rollback  .*`)
	pxrunCommand = regexp.MustCompile(`(?m)(?:^ *|: +)pxrun ((?:apply|plan|resume|release|schedule run)(?: .*)?)$`)
	repairLabel  = regexp.MustCompile(`(?mi)^ *(?:fix|next|to do): |fix the cause`)
	nodeCommand  = regexp.MustCompile(`(?m)\bon (\w+): ((?:qm|pct) (?:set|unlock|start) .*)`)
	// packageCommand takes its node from the name of the problem.
	packageCommand = regexp.MustCompile(`- \w+:(\w+):.*\n +fix: (apt-get .*)`)
	siteHeading    = regexp.MustCompile(`(?i)add (?:this|the following) to the site.*:\n( +)`)
)

// Advice is what a run, a plan or a notification recommends first.
type Advice struct {
	// Repair says that the advice starts with fixing the cause. OnNodes are the commands that it gives for the repair.
	Repair  bool
	OnNodes []NodeCommand
	// Command has the arguments of the first pxrun command. It is nil if the first step has no such command.
	Command []string
	// Choices are all commands of the first step, such as a resume and, for a cause in the update, a rollback.
	Choices [][]string
	// Alternatives are the commands of the later steps, for a cause that cannot be fixed.
	Alternatives [][]string
}

// NodeCommand is a command line for a node's shell.
type NodeCommand struct{ Node, Line string }

// FirstAdvice reads the remedy of a text, or the whole text if it has no remedy.
func FirstAdvice(t testing.TB, text string) (a Advice) {
	t.Helper()
	text = text[max(strings.LastIndex(text, "\nPlan for "), 0):] // an automatic rollback makes earlier advice obsolete
	if at := remedyHeading.FindStringIndex(text); at != nil {
		text = text[at[0]:]
	}
	if at := secondStep.FindStringIndex(text); at != nil {
		a.Alternatives = Commands(t, text[at[0]:])
		text = text[:at[0]]
	}
	text = rollbackRow.ReplaceAllString(text, "")
	for _, match := range slices.Concat(nodeCommand.FindAllStringSubmatch(text, -1), packageCommand.FindAllStringSubmatch(text, -1)) {
		if command := (NodeCommand{match[1], match[2]}); !slices.Contains(a.OnNodes, command) {
			a.OnNodes = append(a.OnNodes, command)
		}
	}
	if at := pxrunCommand.FindStringIndex(text); at != nil {
		a.Choices = Commands(t, text)
		a.Command = a.Choices[0]
		text = text[:at[1]]
	}
	a.Repair = repairLabel.MatchString(text)
	return a
}

// RollsBack reports whether the first command is a rollback.
func (a Advice) RollsBack() bool { return slices.Contains(a.Command, "rollback") }

// Commands lists the pxrun commands of a text that plan or change something. A shell splits each into its arguments.
func Commands(t testing.TB, text string) (commands [][]string) {
	t.Helper()
	for _, match := range pxrunCommand.FindAllStringSubmatch(rollbackRow.ReplaceAllString(text, ""), -1) {
		words, err := shell.Fields(match[1], func(string) string { return "" })
		require.NoError(t, err, "this command cannot be pasted: %s", match[0])
		commands = append(commands, words)
	}
	return commands
}

// SiteTexts lists the HCL that a text offers for the site.
func SiteTexts(text string) (offers []string) {
	for _, at := range siteHeading.FindAllStringSubmatchIndex(text, -1) {
		indented := regexp.MustCompile(`^(?:` + text[at[2]:at[3]] + `.*\n?)+`)
		offers = append(offers, indented.FindString(text[at[2]:])+"\n")
	}
	return offers
}
