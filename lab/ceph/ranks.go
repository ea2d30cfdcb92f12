package ceph

import (
	"slices"
	"strconv"
	"syscall"
	"time"
)

// rankStops is how long a rank takes to hand its part of the tree back.
const rankStops = 20 * time.Second

// sideRole is the job of a metadata server beside rank 0: a higher rank, or following rank 0 in standby-replay.
type sideRole struct {
	fs      *filesystem
	rank    int
	stopsAt time.Duration // 0 unless the rank is stopping
}

func (r *sideRole) state() string {
	switch {
	case r.rank == 0:
		return "up:standby-replay"
	case r.stopsAt != 0:
		return "up:stopping"
	}
	return "up:active"
}

// observeRanks ends the side roles that are no longer wanted, and gives vacant ones to standbys.
func (c *Cluster) observeRanks(now time.Duration) {
	for _, d := range c.mds {
		switch r := d.side; {
		case r == nil:
		case !d.on, d.fs != nil, r.rank == 0 && !r.fs.replay, r.stopsAt != 0 && r.stopsAt <= now:
			d.side = nil
		case r.rank > r.fs.extraRanks && r.stopsAt == 0:
			r.stopsAt = now + rankStops
		}
	}
	for _, f := range c.fs {
		if d := c.holder(f); d == nil || !d.on {
			continue
		}
		for rank := f.extraRanks; rank > 0 || rank == 0 && f.replay; rank-- {
			taken := slices.ContainsFunc(c.mds, func(d *mds) bool { return d.side != nil && d.side.fs == f && d.side.rank == rank })
			if free := c.standbys(); !taken && len(free) > 0 {
				free[0].side = &sideRole{fs: f, rank: rank}
			}
		}
	}
}

// hasHigherRank reports whether it is too busy to take over rank 0.
func (d *mds) hasHigherRank() bool { return d.side != nil && d.side.rank > 0 }

// hasSpare reports whether a metadata server could take over a rank.
func (c *Cluster) hasSpare() bool {
	return slices.ContainsFunc(c.mds, func(d *mds) bool { return d.on && d.fs == nil && !d.hasHigherRank() })
}

// mixedRanks reports whether the ranks of a file system run different releases, which cannot work together.
func (c *Cluster) mixedRanks(first *mds) bool {
	return slices.ContainsFunc(c.mds, func(d *mds) bool {
		return d.hasHigherRank() && d.side.fs == first.fs && releaseOf(d.version).name != releaseOf(first.version).name
	})
}

func (k *call) fsSet() error {
	f := k.c.filesystem(k.arg(0))
	if f == nil {
		return refuse(syscall.ENOENT, "Filesystem not found: '%s'", k.arg(0))
	}
	switch k.arg(1) {
	case "max_mds":
		n, err := strconv.Atoi(k.arg(2))
		if err != nil || n < 1 {
			return refuse(syscall.EINVAL, "You must specify at least one MDS")
		}
		f.extraRanks = n - 1
	case "allow_standby_replay":
		on, err := strconv.ParseBool(k.arg(2))
		if err != nil {
			return errInvalid
		}
		f.replay = on
	}
	k.c.fsEpoch++
	return nil
}
