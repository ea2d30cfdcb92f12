package ceph

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// optionTypes are the settings that the lab knows. It stores any other as it is given.
var optionTypes = map[string]string{
	"osd_memory_target": "size", "mds_cache_memory_limit": "size", "bluestore_cache_size": "size", "osd_max_backfills": "uint",
	"osd_recovery_max_active": "uint", "osd_scrub_begin_hour": "int", "osd_scrub_end_hour": "int", "mon_max_pg_per_osd": "uint",
	"osd_pool_default_size": "uint", "osd_pool_default_min_size": "uint", "mon_osd_down_out_interval": "int",
	"osd_scrub_sleep": "float", "osd_deep_scrub_interval": "float", "mon_allow_pool_delete": "bool", "osd_scrub_auto_repair": "bool",
	"osd_mclock_override_recovery_settings": "bool", "auth_allow_insecure_global_id_reclaim": "bool", "mon_host": "str",
	"bluestore_block_db_size": "size", "bluestore_block_wal_size": "size",
	"mgr/dashboard/ssl": "bool", "mgr/dashboard/server_port": "int", "mgr/prometheus/server_port": "int", "mgr/balancer/active": "bool",
}

var (
	alwaysOn    = strings.Fields("balancer crash devicehealth orchestrator pg_autoscaler progress rbd_support status telemetry volumes")
	coreModules = strings.Fields(`alerts influx insights iostat localpool mirroring nfs osd_perf_query osd_support prometheus restful
		selftest snap_schedule stats telegraf test_orchestrator zabbix`)
	// packagedModules are in the packages ceph-mgr-NAME.
	packagedModules = []string{"cephadm", "dashboard", "diskprediction_local", "k8sevents", "rook"}
	withUnit        = regexp.MustCompile(`^(-?\d+)(([KMGTPE])[iB]?)?$`)
)

func modulePackage(name string) string { return "ceph-mgr-" + strings.ReplaceAll(name, "_", "-") }

// supports reports whether all managers have found a module when they started.
func (c *Cluster) supports(module string) bool {
	return slices.Contains(alwaysOn, module) || slices.Contains(coreModules, module) ||
		len(c.mgrs) > 0 && !slices.ContainsFunc(c.mgrs, func(m *mgr) bool { return !slices.Contains(m.found, module) })
}

// optionType is "" for a setting that Ceph does not have.
func (k *call) optionType(name string) string {
	if parts := strings.Split(name, "/"); len(parts) > 1 && !k.c.supports(parts[1]) {
		return ""
	}
	if optionTypes[name] == "" {
		k.n.m.NotTried("whether Ceph has the setting " + name + ", and takes its value")
	}
	return cmp.Or(optionTypes[name], "str")
}

func (k *call) configHelp() error {
	name, flags := k.arg(0), []string{"runtime"}
	if name == "mon_host" {
		flags = []string{"no_mon_update", "startup"}
	}
	if kind := k.optionType(name); kind != "" {
		return k.print(object{"name": name, "type": kind, "min": "", "max": "", "can_update_at_runtime": len(flags) == 1, "flags": flags}, nil)
	}
	return refuse(syscall.ENOENT, "")
}

func (k *call) configList() error { return k.print(slices.Sorted(maps.Keys(optionTypes)), nil) }

// stored is a value as the monitors keep it.
func stored(kind, value string) (string, bool) {
	m := withUnit.FindStringSubmatch(value)
	switch number, err := strconv.ParseFloat(value, 64); {
	case kind == "str":
		return value, true
	case kind == "float":
		return fmt.Sprintf("%f", number), err == nil
	case kind == "bool":
		return strconv.FormatBool(number != 0 || value == "true"), err == nil || value == "true" || value == "false"
	case m == nil:
		return "", false
	}
	n, _ := strconv.ParseFloat(m[1], 64) // the pattern admits only numbers
	n *= math.Pow(map[bool]float64{true: 1024, false: 1000}[kind == "size"], float64(strings.Index(" KMGTPE", cmp.Or(m[3], " "))))
	return strconv.FormatFloat(n, 'f', 0, 64), true
}

func (k *call) configSet() error {
	kind := k.optionType(k.arg(1))
	value, valid := stored(kind, k.arg(2))
	switch {
	case kind == "":
		return refuse(syscall.EINVAL, "unrecognized config option '%s'", k.arg(1))
	case !valid:
		return refuse(syscall.EINVAL, "error parsing value")
	}
	err := k.configRemove()
	k.c.config = append(k.c.config, setting{k.arg(0), k.arg(1), value})
	return err
}

func (k *call) mgrEnable() error {
	if !k.c.supports(k.arg(0)) && k.flags["force"] == "" {
		return refuse(syscall.ENOENT, "all mgr daemons do not support module '%s', pass --force to force enablement", k.arg(0))
	}
	if !slices.Contains(k.c.modules, k.arg(0)) && !slices.Contains(alwaysOn, k.arg(0)) {
		k.c.modules = append(k.c.modules, k.arg(0))
	}
	return nil
}

func (k *call) mgrDisable() error {
	if slices.Contains(alwaysOn, k.arg(0)) {
		return refuse(syscall.EINVAL, "module '%s' cannot be disabled (always-on)", k.arg(0))
	}
	k.c.modules = slices.DeleteFunc(k.c.modules, func(name string) bool { return name == k.arg(0) })
	return nil
}

func (k *call) mgrModules() error {
	disabled := []object{}
	for _, name := range slices.Concat(coreModules, packagedModules) {
		if k.c.supports(name) && !slices.Contains(k.c.modules, name) {
			disabled = append(disabled, object{"name": name, "can_run": true, "error_string": ""})
		}
	}
	return k.print(object{"always_on_modules": alwaysOn, "enabled_modules": k.c.enabledModules(), "disabled_modules": disabled}, nil)
}
