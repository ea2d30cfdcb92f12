package packages

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheWayBackGivesUpItsSpace(t *testing.T) {
	for mount, passes := range map[string]bool{"/": true, "/var": false} {
		s := State{
			Free:    map[string]Space{"/": {Mount: "/", Free: 70}},
			WayBack: parseWayBack("df /dev/sda1 900 830 70 92% " + mount + "\nsize 10\nsize 20\n"),
		}
		l := Limits{FreeRoot: 100, Reclaim: true}
		require.Equal(t, passes, len(s.space(l)) == 0, mount)
		require.True(t, s.LacksSpace(l), mount)
	}
}
