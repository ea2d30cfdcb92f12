package storage

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// snapshotsOf lists the snapshots of data sets by their whole names. They keep no files.
func (all zfsSets) snapshotsOf(names ...string) (found []string) {
	for _, name := range names {
		for _, key := range slices.Sorted(maps.Keys(all[name])) {
			if strings.HasPrefix(key, "@") {
				found = append(found, name+key)
			}
		}
	}
	return found
}

func (all zfsSets) holds(snapshot string) []string {
	name, label, _ := strings.Cut(snapshot, "@")
	return strings.Fields(all[name]["@"+label])
}

func (c *zfsCall) snapshot() error {
	for _, word := range c.words {
		top, label, _ := strings.Cut(word, "@")
		names, err := c.chosen([]string{top})
		if err != nil {
			return err
		}
		if slices.Contains(c.all.snapshotsOf(top), word) {
			return fmt.Errorf("cannot create snapshot '%s': dataset already exists", word)
		}
		for _, name := range names {
			c.all[name]["@"+label] = ""
		}
	}
	return nil
}

// namedSnapshot splits that one of two words which names a snapshot.
func (c *zfsCall) namedSnapshot(word int) (name, key string, err error) {
	if len(c.words) != 2 {
		return "", "", errors.New("wrong number of arguments")
	}
	name, label, _ := strings.Cut(c.words[word], "@")
	if _, exists := c.all[name]["@"+label]; !exists {
		err = fmt.Errorf("cannot open '%s': dataset does not exist", c.words[word])
	}
	return name, "@" + label, err
}

// hold is also release.
func (c *zfsCall) hold() error {
	name, key, err := c.namedSnapshot(1)
	if err != nil {
		return err
	}
	tags := slices.DeleteFunc(c.all.holds(name+key), func(tag string) bool { return tag == c.words[0] })
	if c.Args()[0] == "hold" {
		tags = append(tags, c.words[0])
	}
	c.all[name][key] = strings.Join(tags, " ")
	return nil
}

func (c *zfsCall) clone() error {
	name, key, err := c.namedSnapshot(0)
	if err != nil {
		return err
	}
	return c.add(c.words[1], map[string]string{stateOrigin: name + key})
}

// destroySnapshots takes all or none.
func (c *zfsCall) destroySnapshots(snapshots []string) error {
	for _, snapshot := range snapshots {
		if len(c.all.holds(snapshot)) > 0 {
			return fmt.Errorf("cannot destroy snapshot %s: it's being held", snapshot)
		}
	}
	for _, snapshot := range snapshots {
		name, label, _ := strings.Cut(snapshot, "@")
		delete(c.all[name], "@"+label)
	}
	return nil
}

// destroy takes a data set's snapshots before it tries the unmount, and goes on after a failure. Its dry run knows
// clones, but neither holds nor users.
func (c *zfsCall) destroy() error {
	top, label, onlySnapshots := strings.Cut(cmp.Or(c.words...), "@")
	names, err := c.chosen([]string{top})
	if err != nil {
		return err
	}
	snapshots := slices.DeleteFunc(c.all.snapshotsOf(names...), func(snapshot string) bool {
		return onlySnapshots && label != "%" && !strings.HasSuffix(snapshot, "@"+label)
	})
	hasChildren, alone := len(snapshots) > 0, c.options['r'] == nil
	for name, local := range c.all {
		hasChildren = hasChildren || strings.HasPrefix(name, top+"/")
		if slices.Contains(snapshots, local[stateOrigin]) && (onlySnapshots || !slices.Contains(names, name)) {
			return fmt.Errorf("cannot destroy '%s': filesystem has dependent clones", top)
		}
	}
	switch {
	case onlySnapshots && len(snapshots) == 0:
		return errors.New("could not find any snapshots to destroy; check snapshot names")
	case !onlySnapshots && alone && top == poolOf(top):
		return fmt.Errorf("cannot destroy '%s': operation does not apply to pools", top)
	case !onlySnapshots && alone && hasChildren:
		return fmt.Errorf("cannot destroy '%s': filesystem has children", top)
	case c.options['n'] != nil:
		return nil
	case onlySnapshots:
		return c.destroySnapshots(snapshots)
	}
	for _, name := range slices.Backward(names) {
		err = errors.Join(err, c.destroyOne(name))
	}
	return err
}

func (c *zfsCall) destroyOne(name string) error {
	if err := c.destroySnapshots(c.all.snapshotsOf(name)); err != nil || name == poolOf(name) {
		return err
	}
	if err := c.unmount(name); err != nil {
		return err
	}
	for other := range c.all {
		if strings.HasPrefix(other, name+"/") {
			return fmt.Errorf("cannot destroy '%s': dataset already exists", name)
		}
	}
	c.removeMountPoint(name)
	delete(c.all, name)
	delete(c.node.zfsFiles, name)
	return nil
}
