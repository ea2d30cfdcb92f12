package guest

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// cloudSection holds the values that are on the cloud-init drive where they differ from the config; "added" lists the
// options that are not on it.
const cloudSection = "special:cloudinit"

func (c *Config) hasCloudDrive() bool {
	return slices.ContainsFunc(vm.drivesOf(c.Values), func(d drive) bool { return d.cloud })
}

// noteCloudChange records a change of a running VM that its cloud-init drive does not have yet.
func (c *Config) noteCloudChange(key, old, value string) {
	if of := family(key); !c.hasCloudDrive() || of != "name" && of != "net" && !slices.Contains(cloudOptions, of) {
		return
	}
	section := ParseConfig(c.Special[cloudSection])
	added := perl.List(section.Values["added"])
	onDrive, recorded := section.Values[key]
	if !recorded && !slices.Contains(added, key) {
		onDrive = old
	}
	added = slices.DeleteFunc(added, func(other string) bool { return other == key })
	section.Values[key] = onDrive
	switch onDrive {
	case value:
		delete(section.Values, key)
	case "":
		added = append(added, key)
	}
	slices.Sort(added)
	section.Values["added"] = strings.Join(added, ",")
	maps.DeleteFunc(section.Values, func(_, value string) bool { return value == "" })
	if c.Special[cloudSection] = section.String(); len(section.Values) == 0 {
		delete(c.Special, cloudSection)
	}
}

// writeCloudDrive generates the drive of a VM that has one, and reports whether that changed the config.
func (a *actor) writeCloudDrive(ctx context.Context, conf *Config, say func(string)) (changed bool, err error) {
	if !conf.hasCloudDrive() {
		return false, nil
	}
	for _, snippet := range pvecfg.Properties(conf.Values["cicustom"]) {
		if snippet == "" {
			continue
		}
		if _, err := a.readFile(ctx, snippet); err != nil {
			return false, err
		}
	}
	say("generating cloud-init ISO")
	_, changed = conf.Special[cloudSection]
	delete(conf.Special, cloudSection)
	return changed, nil
}

// updateCloudInit is qm cloudinit update.
func updateCloudInit(ctx context.Context, c *call) int {
	if err := c.changeUnlocked(ctx, func(conf *Config) error {
		_, err := c.writeCloudDrive(ctx, conf, func(line string) { c.p.Printf("%s\n", line) })
		return err
	}); err != nil {
		return c.fail(err)
	}
	return 0
}

// cloudRows is the answer of cloudinit. Like the real one it leaves out a changed ipconfigN, netN or name.
func (c *Config) cloudRows() []pvetool.Object {
	now, onDrive := vm.shown(c.Values), vm.shown(ParseConfig(c.Special[cloudSection]).Values)
	listed, _ := onDrive["added"].(string)
	added, rows := perl.List(listed), []pvetool.Object{}
	delete(onDrive, "added")
	for _, key := range added {
		rows = append(rows, pvetool.Object{"key": key, "pending": now[key]})
	}
	for _, key := range cloudOptions {
		switch {
		case c.Values[key] == "" || c.Values[key] == "0" || slices.Contains(added, key):
		case onDrive[key] != nil:
			rows = append(rows, pvetool.Object{"key": key, "value": onDrive[key], "pending": now[key]})
		default:
			rows = append(rows, pvetool.Object{"key": key, "value": now[key]})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(onDrive)) {
		if now[key] == nil {
			rows = append(rows, pvetool.Object{"key": key, "delete": 1})
		}
	}
	return rows
}
