package ceph

import (
	"context"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

// recoveringDump has two groups from the output of Ceph 18.2.7 in stretch mode, just after a lost location has returned.
const recoveringDump = `
{"pg_ready":true,"pg_stats":[{"pgid":"2.2","state":"unknown","up":[2,3,1,0],"acting":[2,3,1,0],"up_primary":2,"acting_primary":2},` +
	`{"pgid":"2.1","state":"active+undersized+degraded","up":[2,3],"acting":[2,3],"up_primary":2,"acting_primary":2}]}`

type dumpConn struct {
	transport.Conn

	dump string
}

func (c dumpConn) Run(context.Context, transport.Command) (transport.Result, error) {
	return transport.Result{Stdout: []byte(c.dump), Stderr: []byte("dumped pgs_brief\n")}, nil
}

func TestReadGroupsDecodesRealOutput(t *testing.T) {
	groups, err := ReadGroups(t.Context(), dumpConn{dump: recoveringDump})
	require.NoError(t, err)
	require.Equal(t, []Group{
		{ID: "2.2", State: "unknown", Acting: []int{2, 3, 1, 0}},
		{ID: "2.1", State: "active+undersized+degraded", Acting: []int{2, 3}},
	}, groups)
}

func TestReadGroupsFailsUntilTheManagerIsReady(t *testing.T) {
	_, err := ReadGroups(t.Context(), dumpConn{dump: `{"pg_ready":false}`})
	require.Error(t, err)
}
