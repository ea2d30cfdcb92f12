package wildcard

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func selected(pattern, names string) (string, error) {
	var found []string
	for name := range strings.FieldsSeq(names) {
		matches, err := Match(pattern, name)
		if err != nil {
			return "", err
		}
		if matches {
			found = append(found, name)
		}
	}
	return strings.Join(found, " "), nil
}

const few, many = "pve1 pve2 pve3 pve4 pve5", "pve1 pve2 pve3 pve8 pve9 pve10 pve11 pve12"

func TestBracketsMatchOneCharacter(t *testing.T) {
	for _, c := range []struct{ pattern, names, want string }{
		{"pve[12]", few + " pve10", "pve1 pve2"},
		{"pve[1-3]", many, "pve1 pve2 pve3"},
		{"pve[2-9]", many, "pve2 pve3 pve8 pve9"},
		{"pve1[0-2]", many, "pve10 pve11 pve12"},
		{"pve[1-28-9]", many, "pve1 pve2 pve8 pve9"},
		{"pve[1|2|8]", many, "pve1 pve2 pve8"},
		{"pve[0-9][0-9]", many, "pve10 pve11 pve12"},
		{"[a-z]*2", many, "pve2 pve12"},
		{"pve[!3]", few, "pve1 pve2 pve4 pve5"},
		{"pve[^1-3]", few, "pve4 pve5"},
		{"pve[1-3|5]", few, "pve1 pve2 pve3 pve5"},
		{"pve[13-5]", few, "pve1 pve3 pve4 pve5"},
	} {
		got, err := selected(c.pattern, c.names)
		require.NoError(t, err, c.pattern)
		require.Equal(t, c.want, got, c.pattern)
	}
}

func TestARangeOfNumbersIsNotMisread(t *testing.T) {
	for _, set := range []string{
		"8-12", "!8-12", "1-10", "1-12", "2-20", "1-24", "10-12", "01-03", "10-29", "12-35", "3-1", "1:3", "1..3", "8–12", "10|11", "11",
	} {
		_, err := selected("pve["+set+"]", many)
		require.Error(t, err, set)
	}
	_, err := selected("pve[1", many)
	require.Error(t, err)
}

func TestARangeToALongerNumberIsAnErrorInASmallCluster(t *testing.T) {
	for _, set := range []string{"1-20", "1-24", "2-31", "1-35", "!1-20", "1-200", "1-20|5"} {
		_, err := selected("pve["+set+"]", few)
		require.Error(t, err, set)
	}
}

func TestTheNumberOfANameIsNotReadAsDigits(t *testing.T) {
	for _, set := range []string{"10", "12", "24", "!10", "3|10", "35|24"} {
		_, err := selected("pve["+set+"]", many+" pve24")
		require.Error(t, err, set)
	}
}
