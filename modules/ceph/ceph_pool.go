package ceph

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed ceph_pool.md
var poolDoc string

// poolSettings are what a pool can be told, in ceph_pool and in the pool blocks of ceph_init. What is left out keeps its
// value on a pool that exists.
type poolSettings struct {
	Size          *int          `hcl:"size,optional" min:"1" max:"7" doc:"Number of replicas (default for a new pool: 3)."`
	MinSize       *int          `hcl:"min_size,optional" min:"1" max:"7" doc:"Replicas required for writes (default for a new pool: 2)."`
	Lower         []string      `hcl:"lower,optional" doc:"Settings that may be lowered, reducing redundancy: size, min_size." example:"[\"size\"]"`
	Autoscale     string        `hcl:"autoscale,optional" oneof:"on off warn" doc:"The autoscaler's mode (default for a new pool: on)."`
	PGNum         *int          `hcl:"pg_num,optional" min:"1" max:"32768" doc:"Number of placement groups (default: 32, or 128 without autoscaling)."`
	PGNumMin      *int          `hcl:"pg_num_min,optional" min:"1" max:"32768" doc:"The autoscaler's minimum of placement groups."`
	TargetSize    string        `hcl:"target_size,optional" doc:"Expected amount of data, for the autoscaler." example:"\"2T\""`
	TargetRatio   *float64      `hcl:"target_size_ratio,optional" min:"0" doc:"Expected share relative to other pools, for the autoscaler."`
	CrushRule     string        `hcl:"crush_rule,optional" doc:"The rule that places the replicas." example:"\"fast\""`
	DeviceClass   string        `hcl:"device_class,optional" doc:"A new rule's device class." example:"\"nvme\""`
	FailureDomain string        `hcl:"failure_domain,optional" doc:"A new rule's failure domain (default: host, or osd on one node)." example:"\"host\""`
	PerDomain     *int          `hcl:"copies_per_domain,optional" min:"2" max:"4" doc:"A new rule's replicas per location, on separate hosts." example:"2"`
	Application   string        `hcl:"application,optional" oneof:"rbd cephfs rgw" doc:"The pool's application (default for a new pool: rbd)."`
	Storage       *bool         `hcl:"storage,optional" doc:"Add a storage for guest disks, named like the pool."`
	Erasure       *erasureBlock `hcl:"erasure_coding,block" doc:"Use erasure coding. It cannot be changed later."`
	HealthTimeout time.Duration `hcl:"health_timeout,optional" default:"10m" min:"10s" doc:"How long placement groups may take to become clean."`
}

type erasureBlock struct {
	K             int    `hcl:"k" min:"2" max:"20" doc:"Number of data chunks."`
	M             int    `hcl:"m" min:"1" max:"10" doc:"Number of parity chunks, and so of tolerated failures."`
	DeviceClass   string `hcl:"device_class,optional" doc:"The class of the OSDs."`
	FailureDomain string `hcl:"failure_domain,optional" doc:"The failure domain (default: host, or osd on one node)."`
}

type poolArgs struct {
	Name    string `hcl:"name,optional" doc:"The pool's name (default: the task's name)." example:"\"vm\""`
	Ensure  string `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the pool should exist."`
	Destroy string `hcl:"destroy,optional" doc:"The pool's name, to confirm \"absent\". All its data is lost."`
	poolSettings
}

// Traits implements traits.Declarer.
func (*poolArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Ceph,
		Rank:      6,
		Effects:   forecast.Ceph,
		Makes:     traits.Ref{Thing: traits.Storage, In: "label|name"},
		DependsOn: append(setup(), "ceph_osd"),
		Part:      traits.BeforeRestore,
	}
}

// Validate checks what belongs together.
func (a *poolArgs) Validate() error {
	if a.Name != "" {
		if err := checkPoolName(a.Name); err != nil {
			return schema.At("name", err)
		}
	}
	if a.Ensure != "absent" && a.Destroy != "" {
		return schema.At("destroy", errors.New(`the argument "destroy" requires ensure = "absent"`))
	}
	return a.poolSettings.validate("")
}

// ValidateTask checks the task's name where it is that of the pool.
func (a *poolArgs) ValidateTask(task string) error { return checkTaskName(a.Name, task) }

var poolName = lazy.Compile(`^[A-Za-z0-9._][A-Za-z0-9._-]*$`)

// checkTaskName checks the name of a task if it stands in for the argument name. A script's call has none.
func checkTaskName(name, task string) error {
	if name != "" || task == "" {
		return nil
	}
	return checkPoolName(task)
}

func checkPoolName(name string) error {
	if !poolName.MatchString(name) {
		return fmt.Errorf("%q is not a valid name for a pool: use letters, digits, dots, _ and -, and do not start with -", name)
	}
	return nil
}

func (s *poolSettings) validate(at string) error {
	switch {
	case s.Size != nil && s.MinSize != nil && *s.MinSize > *s.Size:
		return schema.At(at+"min_size", fmt.Errorf("min_size %d is more than size %d", *s.MinSize, *s.Size))
	case s.CrushRule == "" && s.describes():
		return schema.At(at+"crush_rule", errors.New("device_class, failure_domain and copies_per_domain describe a CRUSH rule: set crush_rule to the rule's name"))
	case s.CrushRule != "" && checkCrushName(s.CrushRule) != nil:
		return schema.At(at+"crush_rule", checkCrushName(s.CrushRule))
	case s.DeviceClass != "" && checkCrushName(s.DeviceClass) != nil:
		return schema.At(at+"device_class", checkCrushName(s.DeviceClass))
	case s.FailureDomain != "" && s.FailureDomain != "osd" && !slices.Contains(ceph.Kinds, s.FailureDomain):
		return schema.At(at+"failure_domain", fmt.Errorf("%q is not one of osd, %s", s.FailureDomain, strings.Join(ceph.Kinds, ", ")))
	case s.PerDomain != nil && (s.FailureDomain == "" || s.FailureDomain == "osd" || s.FailureDomain == "host" || s.FailureDomain == "root"):
		return schema.At(at+"copies_per_domain", errors.New("copies_per_domain requires a failure_domain that has several hosts, such as datacenter"))
	case s.PerDomain != nil && s.Size != nil && *s.Size%*s.PerDomain != 0:
		return schema.At(at+"copies_per_domain", fmt.Errorf("size %d is not a multiple of the %d replicas per %s", *s.Size, *s.PerDomain, s.FailureDomain))
	}
	for i, name := range s.Lower {
		if name != "size" && name != "min_size" {
			return schema.At(fmt.Sprintf("%slower[%d]", at, i), fmt.Errorf("%q is not one of size, min_size", name))
		}
	}
	if s.TargetSize != "" {
		if _, err := input.Size(s.TargetSize); err != nil {
			return schema.At(at+"target_size", err)
		}
	}
	return nil
}

func cephPool() module.Module {
	return module.Define(module.Spec{
		Name: "ceph_pool", Summary: "Create a Ceph pool and manage its settings", Doc: poolDoc, Scope: module.PerCluster,
	}, funcs(func(ctx context.Context, t module.Target, args poolArgs) ([]module.Change, error) {
		name := args.Name
		if name == "" {
			name = t.Task()
			if err := checkPoolName(name); err != nil {
				return nil, err
			}
		}
		if args.Ensure != "absent" {
			poolObject(t, name).Arguments(args, "size", "min_size", "autoscale", "pg_num", "pg_num_min", "target_size", "target_size_ratio",
				"crush_rule", "device_class", "failure_domain", "application")
		}
		w, err := look(ctx, t)
		if err != nil {
			return nil, err
		}
		claimPool(t, name, args.Ensure, args.poolSettings)
		if args.Ensure == "absent" {
			changes := w.withoutPool(name, args)
			if len(changes) > 0 {
				w.guardPool(t, name)
			}
			return w.done(t, changes)
		}
		changes := w.pool(name, args.poolSettings)
		w.reportUnwantedStorage(t, name, args.Storage)
		w.warnOfOverlap()
		return w.done(t, changes)
	}))
}

// wanted are the settings that the runbook names, for a pool that holds the data, its metadata, or both.
func (s poolSettings) wanted(data, metadata bool, have ceph.Pool) ceph.Wanted {
	w := ceph.Wanted{Application: s.Application}
	if w.Application == "" && len(have.Applications) == 0 {
		w.Application = "rbd" // a pool without any is complained of by Ceph, and is what a creation that was cut off leaves
	}
	if metadata {
		w.Size, w.MinSize, w.Rule = s.Size, s.MinSize, s.CrushRule
	}
	if data {
		w.Autoscale, w.PGs, w.PGsMin, w.TargetRatio = s.Autoscale, s.PGNum, s.PGNumMin, s.TargetRatio
		if s.TargetSize != "" {
			bytes, _ := input.Size(s.TargetSize) // checked by validate
			w.TargetBytes = &bytes
		}
	}
	return w
}

// pool plans the CRUSH rule, the pool and its storage.
func (w *world) pool(name string, s poolSettings) []module.Change {
	gate := "create pool " + name
	if !w.answers(gate) {
		return nil
	}
	if w.will.stretch != nil {
		var fits bool
		if s, fits = w.stretchedPool(name, s); !fits {
			return nil
		}
	}
	if s.Erasure != nil && w.usualDomain() == "osd" {
		code := *s.Erasure
		code.FailureDomain = cmp.Or(code.FailureDomain, "osd")
		s.Erasure = &code
	}
	if !w.hasPlaces(gate, name, s) {
		return nil
	}
	changes := w.rule(gate, s)
	w.advise(name, s)
	parts := []string{name}
	if s.Erasure != nil {
		parts = []string{name + "-data", name + "-metadata"}
	}
	there := 0
	for _, part := range parts {
		if _, ok := w.Map.Pool(part); ok {
			there++
		}
	}
	switch {
	case there == len(parts):
		changes = append(changes, w.settings(name, s)...)
	case there > 0:
		w.refuse("", gate, fmt.Sprintf("only one of the pools %s and %s exists: their creation was interrupted", parts[0], parts[1]),
			"both pools or neither", "ceph osd pool ls detail",
			"if the existing pool is empty, remove it with pveceph pool destroy, then apply again")
		return nil
	case w.will.pools[name]:
	default:
		if s.Erasure == nil {
			if other, ok := w.Map.Pool(name + "-data"); ok && other.Erasure {
				w.refuse("", gate, fmt.Sprintf("an erasure coded pool %s-data already exists", name),
					"another pool name, or an erasure_coding block in the task", "ceph osd pool ls detail", "")
				return nil
			}
		}
		if _, replicated := w.Map.Pool(name); replicated {
			w.refuse("", gate, "a replicated pool "+name+" already exists", "another pool name, or no erasure_coding block", "ceph osd pool ls detail",
				"a pool cannot be converted: create another pool and move the data")
			return nil
		}
		if c, ok := w.createPool(gate, name, s); ok {
			changes = append(changes, w.plan([]module.Change{c})...)
		}
	}
	if s.Storage != nil && *s.Storage {
		changes = append(changes, w.poolStorage(name, s.Erasure != nil)...)
	}
	return changes
}

// settings plans what differs. Less safety is refused unless the runbook names it.
func (w *world) settings(name string, s poolSettings) []module.Change {
	parts := map[string]ceph.Wanted{}
	if s.Erasure == nil {
		p, _ := w.Map.Pool(name)
		parts[name] = s.wanted(true, true, p)
	} else {
		data, _ := w.Map.Pool(name + "-data")
		metadata, _ := w.Map.Pool(name + "-metadata")
		if !w.sameCode(name, data, *s.Erasure) {
			return nil
		}
		parts[name+"-data"], parts[name+"-metadata"] = s.wanted(true, false, data), s.wanted(false, true, metadata)
	}
	var changes []module.Change
	for _, part := range slices.Sorted(maps.Keys(parts)) {
		p, _ := w.Map.Pool(part)
		diff := parts[part].Compare(p, w.Rules)
		if cmp.Or(s.Autoscale, p.Autoscale) == "on" {
			w.comparePGs(p, parts[part].PGs, `the autoscaler chooses the number. Remove pg_num, use pg_num_min instead, or set autoscale = "off"`)
		}
		for _, d := range diff {
			if d.Lowered && !slices.Contains(s.Lower, d.Option) {
				refusal := w.refuse("", fmt.Sprintf("change pool %s", part),
					fmt.Sprintf("%s is %v, but the runbook specifies %v", d.Option, d.Before, d.After),
					"no reduction in redundancy", "ceph osd pool ls detail", "")
				module.Offer(refusal, permit.List("lower", d.Option).Then(" in the pool"))
			}
		}
		if len(diff) == 0 {
			continue
		}
		rule := w.RuleOf(p)
		if parts[part].Rule != "" {
			rule, _ = w.ruleOf(part, s)
		}
		_, minSize := w.sizes(name, s)
		needsPlaces := !p.Erasure && (minSize > p.MinSize || rule != w.RuleOf(p))
		if needsPlaces && !w.hasAtLeast("change pool "+part, minSize, rule) {
			continue
		}
		if after, ok := w.admitsSettings(p, diff, rule); ok {
			c := w.setPool(part, parts[part], diff)
			c.Intent = loads{after}
			changes = append(changes, w.plan([]module.Change{c})...)
		}
	}
	return changes
}

// sameCode refuses another erasure code than the pool was made with.
func (w *world) sameCode(name string, data ceph.Pool, e erasureBlock) bool {
	gate := "change pool " + name
	if !data.Erasure {
		w.refuse("", gate, name+"-data is a replicated pool", "an erasure coded pool", "ceph osd pool ls detail", "choose another name")
		return false
	}
	profile := w.Map.Profiles[data.Profile]
	k, m := profile["k"], profile["m"]
	if profile != nil && (k != fmt.Sprint(e.K) || m != fmt.Sprint(e.M)) {
		w.refuse("", gate, fmt.Sprintf("the pool's erasure code is k=%s, m=%s, but the runbook specifies k=%d, m=%d", k, m, e.K, e.M),
			"the erasure code that the pool was created with", "ceph osd erasure-code-profile get "+data.Profile,
			"a pool's erasure code cannot be changed: create another pool and move the data")
		return false
	}
	rule := w.RuleOf(data)
	if cmp.Or(e.DeviceClass, rule.Class) != rule.Class || cmp.Or(e.FailureDomain, rule.Domain) != rule.Domain {
		w.find("", "pool "+data.Name, finding.Overruled, "pool %s has the device class %q and the failure domain %s, unlike its erasure_coding block. "+
			"pxrun does not change an erasure code: correct the block, or create another pool and move the data", data.Name, rule.Class, rule.Domain)
	}
	return true
}

// advise warns of pools that bear too little, by the number of places that there will be.
func (w *world) advise(name string, s poolSettings) {
	hosts := w.Map.Hosts("")
	for host, coming := range w.will.osds {
		hosts[host] += coming
	}
	if e := s.Erasure; e != nil {
		if domain := cmp.Or(e.FailureDomain, "host"); domain == "host" && len(hosts) < e.K+e.M {
			w.warn("", "pool %s needs %d hosts with OSDs for k=%d, m=%d, but the cluster has %d, so the pool never becomes clean", name, e.K+e.M, e.K, e.M, len(hosts))
		}
	}
	if e := s.Erasure; e != nil && e.M == 1 {
		w.warn("", "pool %s tolerates the loss of one %s (m = 1). A second failure before recovery loses data: use m = 2", name, cmp.Or(e.FailureDomain, "host"))
	}
	size, minSize := w.sizes(name, s)
	rule, exists := w.ruleOf(name, s)
	if exists && rule.Class != "" {
		hosts = w.Map.Hosts(rule.Class)
	}
	places := len(hosts)
	switch {
	case rule.Domain == "osd":
		places = 0
		for _, n := range hosts {
			places += n
		}
	case rule.Domain != "host" && (w.Map == nil || len(w.will.osds) > 0 || w.will.placed):
		places = size // hosts are going to be elsewhere than they are
	case rule.Domain != "host":
		places = w.Map.Places(rule, func(ceph.OSD) bool { return true })
	}
	for _, text := range ceph.PoolAdvice(name, size, minSize, places, rule) {
		w.warn("", "%s", text)
	}
}

// hasPlaces refuses a new rule or code that finds no OSD at all: the pool would take no byte. What earlier tasks make is counted
// as found, and less than enough places are warned of.
func (w *world) hasPlaces(gate, name string, s poolSettings) bool {
	if w.Map == nil || len(w.will.osds)+len(w.will.classes) > 0 || w.will.placed {
		return true
	}
	var rules []ceph.Rule
	if _, there := w.Rule(s.CrushRule); !there && s.describes() {
		rules = append(rules, s.ruleWanted(w.usualDomain()))
	}
	if _, there := w.Map.Pool(name + "-data"); s.Erasure != nil && !there {
		e := s.Erasure
		rules = append(rules, ceph.Rule{Domain: cmp.Or(e.FailureDomain, "host"), Class: e.DeviceClass})
	}
	for _, r := range rules {
		if (r.Class == "" && r.Domain == "host") || w.Map.Places(r, func(ceph.OSD) bool { return true }) > 0 {
			continue
		}
		saw := fmt.Sprintf("no host with OSDs is in a %s", r.Domain)
		fix := "set the host locations with an earlier ceph_crush task, or specify another failure_domain"
		if r.Class != "" && w.Map.Places(ceph.Rule{Domain: "osd", Class: r.Class}, func(ceph.OSD) bool { return true }) == 0 {
			saw = fmt.Sprintf("no OSD is of class %s; available classes: %s", r.Class, strings.Join(w.classes(), ", "))
			fix = "specify another device_class, or assign this class to disks with the \"class\" argument in ceph_osd"
		}
		w.refuse("", gate, saw, "OSDs that can store the replicas", "ceph osd tree", fix)
		return false
	}
	return true
}

// classes are the device classes that there are.
func (w *world) classes() []string {
	out := []string{}
	for _, o := range w.Map.OSDs {
		if o.Class != "" {
			out = lists.AppendNew(out, o.Class)
		}
	}
	if len(out) == 0 {
		return []string{"none"}
	}
	slices.Sort(out)
	return out
}

// sizes are the copies that a pool will keep.
func (w *world) sizes(name string, s poolSettings) (size, minSize int) {
	if w.will.stretch != nil {
		return stretchSize, perRoom
	}
	size, minSize = *cmp.Or(w.will.copies.size, new(3)), *cmp.Or(w.will.copies.minSize, new(2))
	if c := confOf(w); c.Size > 0 && c.MinSize > 0 {
		size, minSize = c.Size, c.MinSize
	}
	if s.Erasure != nil {
		name += "-metadata"
	}
	if p, ok := w.Map.Pool(name); ok {
		size, minSize = p.Size, p.MinSize
	}
	if s.Size != nil {
		size = *s.Size
	}
	if s.MinSize != nil {
		minSize = *s.MinSize
	}
	return size, min(minSize, size)
}
