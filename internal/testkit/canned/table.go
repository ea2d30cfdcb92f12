package canned

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

// Row is one task on one cluster. What it expects are patterns, as in Says. Whatever it does not expect to be invalid,
// refused or failing must succeed.
type Row struct {
	// Args are further arguments in HCL, in which "; " stands for a line break.
	Args string
	// Given holds from the beginning, Then from the end of the plan.
	Given, Then Fact

	// Invalid is for the problems of the arguments.
	Invalid string
	// Refused is for a refusal of the plan, and Broken for any other error of it.
	Refused, Broken string
	// Plans is for a line "SUMMARY AFTER" of each change, and Warns for the warnings.
	Plans, Warns string
	// With any of these the changes are applied. Fails is for their error; their writes match Does, and not Never.
	Fails, Does, Never string
}

// Nothing and Anything are patterns.
const (
	Nothing  = "^$"
	Anything = "."
)

// Table has rows by their names.
type Table map[string]Row

// Run tries each row with a module. All rows share some arguments and facts.
func (table Table) Run(t *testing.T, m module.Module, args string, facts ...Fact) {
	t.Helper()
	for name, row := range table {
		t.Run(name, func(t *testing.T) {
			decoded, problems := testkit.TryArgs(t, m, unfold(args+"\n"+row.Args))
			if row.Invalid != "" {
				expect(t, row.Invalid, strings.Join(problems, "\n"))
				return
			}
			require.Empty(t, problems)
			c := New(t, All(facts...), row.Given)
			changes, err := m.Plan(t.Context(), c.Target, decoded)
			require.Empty(t, c.Writes(), "a plan must not write")
			row.checkPlan(t, changes, err)
			if row.Fails+row.Does+row.Never != "" {
				row.checkApply(t, c, changes)
			}
			expect(t, row.Warns, strings.Join(c.Target.Warnings(), "\n"))
		})
	}
}

func unfold(args string) string { return strings.ReplaceAll(args, "; ", "\n") }

func (row Row) checkPlan(t *testing.T, changes []module.Change, err error) {
	t.Helper()
	expectError(t, row.Refused+row.Broken, err)
	_, refused := errors.AsType[*module.Refusal](err)
	require.Equal(t, row.Refused != "", refused, "whether this is a refusal: %v", err)
	var lines []string
	for _, change := range changes {
		lines = append(lines, fmt.Sprintf("%s %v", change.Summary, change.After))
	}
	expect(t, row.Plans, strings.Join(lines, "\n"))
}

func (row Row) checkApply(t *testing.T, c *Cluster, changes []module.Change) {
	t.Helper()
	require.NotEmpty(t, changes, "there is nothing to apply")
	All(row.Then)(c)
	c.Target.RunID = "run1"
	c.Target.Cache.Clear()
	var err error
	for _, change := range changes {
		if err = change.Apply(t.Context(), c.Target); err != nil {
			break
		}
	}
	expectError(t, row.Fails, err)
	expect(t, row.Does, c.Writes())
	if row.Never != "" {
		require.NotRegexp(t, compile(row.Never), c.Writes())
	}
}

func expect(t *testing.T, pattern, text string) {
	t.Helper()
	require.Regexp(t, compile(pattern), text)
}

func expectError(t *testing.T, pattern string, err error) {
	t.Helper()
	if pattern == "" {
		require.NoError(t, err)
		return
	}
	require.Error(t, err, "wanted: %s", pattern)
	expect(t, pattern, err.Error())
}
