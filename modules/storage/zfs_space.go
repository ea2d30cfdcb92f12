package storage

import (
	"fmt"
	"math"
	"path"
	"strconv"

	"github.com/pxrun/pxrun/internal/pve/ceph"
)

// poolSize is a field of a pool's own data set in a zfsTree. It is missing if the size is not known.
const poolSize = "pool size"

// spaceProperties limit each other, so they are set together. ZFS has no dry run for them.
var spaceProperties = []string{"quota", "refquota", "reservation", "refreservation", "volsize"}

func (t zfsTree) bytes(name, property string) int64 { return max(zfsBytes(t[name][property]), 0) }

func (t zfsTree) setBytes(name, property string, n int64) {
	t[name][property] = strconv.FormatInt(n, 10)
}

func (t zfsTree) notePoolSize(pool string) {
	limited := t.bytes(pool, "quota") > 0 || t.bytes(pool, "refquota") > 0
	if t[pool]["available"] != "" && !limited {
		free := t.bytes(pool, "available") - t.bytes(pool, "usedbyrefreservation")
		t.setBytes(pool, poolSize, t.bytes(pool, "used")+free)
	}
}

// footprint is what a data set takes of its parent's space.
func (t zfsTree) footprint(name string) int64 {
	return max(t.bytes(name, "used"), t.bytes(name, "reservation"))
}

// charge adds to what a data set and its parents use.
func (t zfsTree) charge(name string, more int64) {
	for ; t[name] != nil; name = path.Dir(name) {
		was := t.footprint(name)
		t.setBytes(name, "used", t.bytes(name, "used")+more)
		more = t.footprint(name) - was
	}
}

// resize sets the spaceProperties among some fields. A volume that reserves its size goes on doing so.
func (t zfsTree) resize(name string, fields map[string]string) {
	footprint, reserved := t.footprint(name), t.bytes(name, "refreservation")
	thick := reserved >= t.bytes(name, "volsize")
	written := t.bytes(name, "referenced")
	if unused := t.bytes(name, "usedbyrefreservation"); unused > 0 {
		written = reserved - unused
	}
	for _, property := range spaceProperties {
		if value := fields[property]; value != "" {
			t[name][property] = value
		}
	}
	if wanted := fields["refreservation"]; wanted == "auto" || (wanted == "" && thick) {
		t.setBytes(name, "refreservation", max(reserved, t.bytes(name, "volsize")))
	}
	t.charge(path.Dir(name), t.footprint(name)-footprint)
	unused := max(t.bytes(name, "refreservation")-written, 0)
	t.charge(name, unused-t.bytes(name, "usedbyrefreservation"))
	t.setBytes(name, "usedbyrefreservation", unused)
}

// excess is by how much a data set is over a limit.
func (t zfsTree) excess(name, limit string) int64 {
	needed := t.footprint(name)
	if limit == "refquota" {
		needed = max(t.bytes(name, "referenced"), t.bytes(name, "refreservation"))
	}
	if t.bytes(name, limit) == 0 {
		return math.MinInt64
	}
	return needed - t.bytes(name, limit)
}

// lackOfSpace says which limit of a data set or its parents a change would break; "" for none.
func lackOfSpace(before, after zfsTree, name string) string {
	for ; after[name] != nil; name = path.Dir(name) {
		for _, limit := range []string{"refquota", "quota", poolSize} {
			size, excess := after.bytes(name, limit), after.excess(name, limit)
			unchanged := size == before.bytes(name, limit) && excess <= before.excess(name, limit)
			if excess > 0 && !unchanged {
				return fmt.Sprintf("out of space: %s would use or reserve %s, which is %s more than its %s",
					name, ceph.Bytes(size+excess), ceph.Bytes(excess), limit)
			}
		}
	}
	return ""
}
