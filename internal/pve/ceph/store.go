package ceph

import (
	"cmp"
	"strconv"
	"strings"
)

// The monitors' store holds secrets. Only the names of the OSDs' encryption keys leave the node, and the configured sizes of
// databases and logs.
var (
	keysQuestion  = Question{Name: "store", Prefix: "config-key ls", Keep: `dm-crypt/osd/[0-9a-f-]+/luks`}
	sizesQuestion = Question{Name: "sizes", Prefix: "config-key dump", Key: "config/", Keep: `config/(?:osd|global)/bluestore_block_(?:db|wal)_size[^,}\n]*`}
)

func parseStore(text string) map[string]string {
	store := map[string]string{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), `":`)
		store[name] = strings.Trim(value, ` "`)
	}
	return store
}

// KeyName is the entry of the monitors' store that holds the key of an encrypted OSD.
func (o OSD) KeyName() string { return "dm-crypt/osd/" + o.UUID + "/luks" }

// Encrypted reports whether the monitors keep an encryption key for an OSD.
func (c *Cluster) Encrypted(o OSD) bool {
	_, kept := c.store[o.KeyName()]
	return kept
}

// ConfiguredSize is bluestore_block_db_size or bluestore_block_wal_size as pveceph looks it up; 0 if it is not set.
// planned has the values that replace those of the monitors, by section.
func (c *Cluster) ConfiguredSize(option string, planned map[string]string) int64 {
	stored := func(section string) string {
		if value, changes := planned[section]; changes {
			return value
		}
		return c.store["config/"+section+"/"+option]
	}
	bytes := func(values ...string) int64 {
		normal, _ := Option{Type: "size"}.normal(cmp.Or(values...))
		size, _ := strconv.ParseInt(normal, 10, 64) // an invalid size counts as not set
		return size
	}
	inFile := c.Conf.Overruling("osd", option)
	return cmp.Or(bytes(stored("osd"), stored("global")), bytes(inFile["osd"], inFile["global"]))
}
