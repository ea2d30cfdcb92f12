package packages

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/stretchr/testify/assert"
)

func TestParseRelations(t *testing.T) {
	want := []Relation{{"libc6", ">=", "1:2.38~rc-1"}, {"perl", "", ""}, {"g++", "<<", "3"}}
	assert.Equal(t, want, ParseRelations(", libc6:amd64 (>= 1:2.38~rc-1), perl:any | g++(<<3)\n"))
	assert.Empty(t, ParseRelations(""))
}

func TestWhichVersionsARelationAllows(t *testing.T) {
	all := []string{"", "1", "5", "10"}
	for operator, want := range map[string][]string{"": all, "<<": {"1"}, "<=": {"1", "5"}, "=": {"5"}, ">=": {"5", "10"}, ">>": {"10"}} {
		assert.Equal(t, want, lists.Filter(all, Relation{Operator: operator, Version: "5"}.Allows), operator)
	}
}
