package storage

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"strconv"
)

// emptyDataset is what a data set takes without any file.
const emptyDataset = 98304

func (all zfsSets) number(name, property string) int64 {
	n, _ := strconv.ParseInt(all.value(name, property), 10, 64) // "-" counts as none
	return n
}

func (c *zfsCall) poolBytes() int64 { return cmp.Or(c.node.size, poolSize) }

func (c *zfsCall) referenced(name string) (bytes int64) {
	if files := c.node.zfsFiles[name]; files != nil {
		bytes, _ = files.Usage()
	}
	return bytes + emptyDataset
}

func (c *zfsCall) unusedRefreservation(name string) int64 {
	return max(c.all.number(name, "refreservation")-c.referenced(name), 0)
}

func (c *zfsCall) used(name string) int64 {
	sum := c.referenced(name) + c.unusedRefreservation(name)
	for child := range c.all {
		if path.Dir(child) == name {
			sum += max(c.used(child), c.all.number(child, "reservation"))
		}
	}
	return sum
}

// available is negative if more is promised than there is.
func (c *zfsCall) available(name string) int64 {
	used := c.used(name)
	free := c.poolBytes() - used
	if name != poolOf(name) {
		free = c.available(path.Dir(name))
		if free >= 0 {
			free += max(c.all.number(name, "reservation")-used, 0)
		}
	}
	if quota := c.all.number(name, "quota"); quota > 0 {
		free = min(free, quota-max(used, c.all.number(name, "reservation")))
	}
	return free
}

// thickReservation has room for a volume's metadata too.
func thickReservation(volsize string) string {
	size, _ := strconv.ParseInt(volsize, 10, 64) // assign has written it
	return strconv.FormatInt(size+size/64+2<<20, 10)
}

// checkSizes judges the sizes of a data set that differ from those that it had.
func (c *zfsCall) checkSizes(name string, had map[string]string) error {
	changed := func(property string) bool {
		return c.all[name][property] != had[property] && c.all.number(name, property) > 0
	}
	quota, refquota := c.all.number(name, "quota"), c.all.number(name, "refquota")
	overRefquota := refquota > 0 && refquota < c.referenced(name)+c.unusedRefreservation(name)
	switch block := c.all.number(name, "volblocksize"); {
	case changed("volsize") && c.all.number(name, "volsize")%max(block, 1) != 0:
		return fmt.Errorf("'volsize' must be a multiple of volume block size (%dK)", block>>10)
	case changed("quota") && quota < max(c.used(name), c.all.number(name, "reservation")),
		changed("refquota") && overRefquota:
		return errors.New("size is less than current used or reserved space")
	case (changed("reservation") || changed("refreservation")) && (c.available(name) < 0 || overRefquota):
		return errors.New("size is greater than available space")
	}
	return nil
}
