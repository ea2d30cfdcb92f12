package ha

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/lab/internal/lists"
	"github.com/pxrun/pxrun/lab/pvetool"
)

func groupOptions(update bool) map[string]pvetool.Option {
	o := map[string]pvetool.Option{
		"nodes": {Check: nodeList}, "restricted": {Kind: pvetool.Bool}, "nofailback": {Kind: pvetool.Bool}, "comment": {Check: oneLine},
		"type": {Check: pvetool.OneOf("group")},
	}
	if update {
		o["delete"], o["digest"] = pvetool.Option{}, pvetool.Option{}
	}
	return o
}

// noGroups refuses what concerns groups once they have become rules.
func (c *call) noGroups(what string) error {
	if c.groupsMigrated() {
		return refuse(pvetool.ExitNoEntry, "cannot %s: ha groups have been migrated to rules", what)
	}
	return nil
}

func (c *call) groupEntry() entry {
	return entry{file: groupsFile, kind: "group", id: c.value("group"), noun: "ha group", name: c.value("group")}
}

// addGroup is `ha-manager groupadd`.
func (c *call) addGroup(ctx context.Context) error {
	if err := c.noGroups("create group"); err != nil {
		return err
	}
	if err := c.checkQuorum(); err != nil {
		return err
	}
	return c.create(ctx, c.groupEntry(), groupOptions(false))
}

// setGroup is `ha-manager groupset`.
func (c *call) setGroup(ctx context.Context) error {
	if err := c.noGroups("update group"); err != nil {
		return err
	}
	return c.update(ctx, c.groupEntry(), groupOptions(true))
}

// removeGroup is `ha-manager groupremove`. Removing what is not there succeeds.
func (c *call) removeGroup(ctx context.Context) error {
	if err := c.noGroups("delete group"); err != nil {
		return err
	}
	return c.locked(ctx, "delete ha group failed", func() error {
		resources, _, err := c.sections(resourcesFile)
		if err != nil {
			return err
		}
		id := c.value("group")
		for _, s := range resources {
			if s.Values["group"] == id {
				return fmt.Errorf("ha group is used by service '%s:%s'", s.Type, s.ID)
			}
		}
		sections, _, err := c.sections(groupsFile)
		if err != nil {
			return err
		}
		return c.write(groupsFile, slices.DeleteFunc(sections, func(s pvetool.Section) bool { return s.ID == id }))
	})
}

// groups is /cluster/ha/groups.
func (c *call) groups() ([]object, error) {
	if err := c.noGroups("index groups"); err != nil {
		return nil, err
	}
	sections, now, err := c.sections(groupsFile)
	return lists.Map(sections, func(s pvetool.Section) object { return groupRow(s, now) }), err
}

func groupRow(s pvetool.Section, digest string) object {
	row := typed(s.Values, nil, []string{"restricted", "nofailback"})
	row["group"], row["type"], row["digest"] = s.ID, "group", digest
	return row
}

// group is /cluster/ha/groups/GROUP.
func (c *call) group() (object, error) {
	if err := c.noGroups("read group"); err != nil {
		return nil, err
	}
	sections, at, now, err := c.find(c.groupEntry())
	if err != nil {
		return nil, err
	}
	return groupRow(sections[at], now), nil
}
