package gates

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/stretchr/testify/require"
)

func TestALackOfSpaceIsNamedAfterItsFileSystem(t *testing.T) {
	s := packages.State{Free: map[string]packages.Space{"/": {Mount: "/", Percent: 99}, "/boot": {Mount: "/boot", Percent: 90}}}
	found := s.Objections(packages.Limits{FreeRoot: 1, FreeBoot: 1}).Only("space")
	found = append(found, packages.Objection{About: "space", ESP: "AB-CD"})
	names := lists.Map(found, func(o packages.Objection) string { return RefuseObjection("pve1", "", o).Problem })
	require.Equal(t, []string{"disk:pve1:/+critical", "disk:pve1:/boot", "esp:pve1:AB-CD"}, names)
}
