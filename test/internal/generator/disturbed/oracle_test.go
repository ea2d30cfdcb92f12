package disturbed

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestJudge(t *testing.T) {
	const (
		before = "midway v1\nu0stop down\nu0start up\n"
		retry  = "u0stop down\nu0work v1 down\nu0start up\n"
		rest   = "u1use new new\nending v1\n"
	)
	p := Program{units: []unit{{name: "u1", kind: argument, late: true}}, failure: unit{name: "u0", kind: enclosed}, failingHost: "h1"}
	for want, c := range map[string]struct{ log, announced string }{
		"":          {retry + rest, "u0group"},
		unannounced: {retry + rest, "u0stop"},
		needless:    {"midway v1\n" + retry + rest, "midway u0group"},
		staleAnswer: {retry + "u1use old new\nending v1\n", "u0group"},
		unprepared:  {"u0work v1 up\n" + rest, ""},
		notInEffect: {retry + "ending v1\n", "u0group"},
	} {
		after := ParseState(before + c.log + "---\nu0 up\n")
		var got string
		for _, f := range p.Judge(Resume{Host: "h1", Before: ParseState(before), After: after, Announced: []string{c.announced}, Succeeded: true}) {
			got += f.Promise
		}
		require.Equal(t, want, got)
	}
}
