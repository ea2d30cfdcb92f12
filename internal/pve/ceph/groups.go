package ceph

import (
	"context"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Group is a placement group.
type Group struct {
	// ID is the number of the pool, a dot, and the number of the group.
	ID    string `json:"pgid"`
	State string `json:"state"`
	// Acting are the OSDs that serve the group now. An OSD that is still being backfilled is not among them.
	Acting []int `json:"acting"`
}

// GroupsProbe is the command that ReadGroups runs.
func GroupsProbe(ctx context.Context) transport.Command {
	return QueryWithin(Limit(ctx, Seconds), Question{Prefix: "pg dump", Contents: []string{"pgs_brief"}})
}

// ReadGroups asks Ceph's manager where the copies of all placement groups are.
func ReadGroups(ctx context.Context, conn transport.Conn) ([]Group, error) {
	r, err := conn.Run(ctx, GroupsProbe(ctx))
	if err != nil {
		return nil, err
	}
	if r.Exit != 0 {
		return nil, fmt.Errorf("ceph pg dump failed (exit %d): %s", r.Exit, lastLine(r.Stderr))
	}
	var dump struct {
		Ready  bool    `json:"pg_ready"`
		Groups []Group `json:"pg_stats"`
	}
	if err := unread.DecodeJSON("ceph pg dump pgs_brief -f json", JSONOf(r.Out()), &dump); err != nil {
		return nil, err
	}
	if !dump.Ready {
		return nil, errors.New("Ceph's manager does not know the placement groups yet")
	}
	return dump.Groups, nil
}
