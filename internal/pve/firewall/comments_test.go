package firewall

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARuleKeepsOnlyItsOwnComment(t *testing.T) {
	rule := func(port, comment string) Rule {
		return Rule{Direction: In, Action: Accept, DPort: port, Comment: comment}
	}
	old := []Rule{rule("22", "first"), rule("80", "web"), rule("22", "second"), rule("25", "mail")}
	declared := []Rule{rule("443", ""), rule("22", ""), rule("22", ""), rule("25", "new")}
	want := []Rule{rule("443", ""), rule("22", "first"), rule("22", "second"), rule("25", "new")}

	got := File{Rules: declared, Groups: []Group{{Name: "g", Rules: declared}}}.WithCommentsOf(File{Rules: old, Groups: []Group{{"g", "group", old}}})
	require.Equal(t, want, got.Rules)
	require.Equal(t, []Group{{"g", "group", want}}, got.Groups)
}
