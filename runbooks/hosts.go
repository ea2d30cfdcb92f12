package runbooks

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// maxLinks is how many links corosync has: 0 to 7.
const maxLinks = 8

// evalHost evaluates everything of a host or node but its ssh block, and gives the object that expressions see.
func (l *loader) evalHost(h *hostDecl) cty.Value {
	a := l.attributes(h.content, scope{})
	host := inventory.Host{Name: h.name, Range: h.block.DefRange, Guest: h.guest}
	address := func(name string, to *string) {
		if at, ok := a.text(name, to); ok {
			var err error
			if *to, err = input.Address(*to); err != nil {
				l.report(diag.Error("Invalid address", sentence(err.Error()), at))
			}
		}
	}
	address("address", &host.Address)
	address("previous_address", &host.PreviousAddress)
	a.object("vars", &host.Vars)
	if h.cluster != nil {
		host.Cluster = h.cluster.name
		host.Node = &inventory.Node{Votes: 1}
		a.whole("votes", 0, 255, &host.Node.Votes)
		a.whole("id", 1, math.MaxInt32, &host.Node.ID)
		host.Node.Links, h.linkRanges = l.evalLinks(h)
		host.Node.OSDs = l.evalOSDs(h)
		host.Node.Guests = l.evalNodeGuests(h, "guests")
		host.Node.Running = l.evalNodeGuests(h, "running")
		host.Node.Lab = l.evalLab(a)
	}
	h.host = host
	h.object = hostObject(host)
	return h.object
}

// elementRange is the range of the i-th element of a list as it is written, or of the whole expression.
func elementRange(expr hcl.Expression, i int) hcl.Range {
	if list, diags := hcl.ExprList(expr); !diags.HasErrors() && i < len(list) {
		return list[i].Range()
	}
	return expr.Range()
}

func (l *loader) evalNodeGuests(h *hostDecl, name string) []int {
	v, at, ok := l.attributes(h.content, scope{}).value(name)
	if !ok {
		return nil
	}
	plain, _ := v.UnmarkDeep()
	if t := plain.Type(); !t.IsTupleType() && !t.IsListType() && !t.IsSetType() {
		l.report(wrongType(name, "a list of IDs such as [100, 101]", v, at))
		return nil
	}
	expr := h.content.Attributes[name].Expr
	ids := []int{}
	for i, item := range plain.AsValueSlice() {
		id, diags := wholeNumber("A guest's ID", item, 100, 999_999_999, elementRange(expr, i))
		l.report(diags)
		ids = append(ids, id)
	}
	return ids
}

func (l *loader) evalLinks(h *hostDecl) ([]inventory.Link, []hcl.Range) {
	v, at, ok := l.attributes(h.content, scope{}).value("links")
	if !ok {
		return nil, nil
	}
	plain, _ := v.UnmarkDeep()
	if t := plain.Type(); !t.IsTupleType() && !t.IsListType() {
		l.report(wrongType("links", `a list such as ["10.0.1.1", "10.0.2.1"]`, v, at))
		return nil, nil
	}
	expr := h.content.Attributes["links"].Expr
	items := plain.AsValueSlice()
	if len(items) > maxLinks {
		l.report(diag.Error("Too many links",
			fmt.Sprintf("The node has %d links, but corosync supports only %d, numbered 0 to %d.", len(items), maxLinks, maxLinks-1), elementRange(expr, maxLinks)))
		return nil, nil
	}
	var (
		links  []inventory.Link
		ranges []hcl.Range
	)
	for i, item := range items {
		at := elementRange(expr, i)
		link, diags := linkOf(item, at)
		l.report(diags)
		links, ranges = append(links, link), append(ranges, at)
	}
	return links, ranges
}

// linkOf reads "10.0.1.1" or { address = "10.0.1.1", priority = 20 }.
func linkOf(v cty.Value, at hcl.Range) (inventory.Link, diag.List) {
	var link inventory.Link
	address := v
	if t := v.Type(); !v.IsNull() && v.IsKnown() && (t.IsObjectType() || t.IsMapType()) {
		parts := v.AsValueMap()
		for name, part := range parts {
			switch name {
			case "address":
			case "priority":
				n, diags := wholeNumber("priority", part, 0, 255, at)
				if diags.HasErrors() {
					return link, diags
				}
				link.Priority = n
			default:
				return link, diag.Error(diag.Unknown("attribute"),
					fmt.Sprintf("A link supports only \"address\" and \"priority\", not %q.%s", name,
						diag.DidYouMean(name, []string{"address", "priority"})), at)
			}
		}
		var given bool
		if address, given = parts["address"]; !given {
			return link, diag.Error("Missing address", "A link needs an address.", at)
		}
	}
	if !address.IsKnown() {
		return link, nil // reported where it comes from
	}
	if address.IsNull() || address.Type() != cty.String {
		return link, wrongType("A link", `an address such as "10.0.1.1"`, address, at)
	}
	addr, why := checkLink(address.AsString())
	if why != "" {
		return link, diag.Error("Invalid link address", why, at)
	}
	link.Address = addr
	return link, nil
}

func (l *loader) evalOSDs(h *hostDecl) []inventory.OSD {
	v, at, ok := l.attributes(h.content, scope{}).value("osds")
	if !ok {
		return nil
	}
	plain, _ := v.UnmarkDeep()
	if t := plain.Type(); !t.IsTupleType() && !t.IsListType() {
		l.report(wrongType("osds", "a list of objects such as [{ device = \"/dev/disk/by-id/…\" }]", v, at))
		return nil
	}
	expr, seen := h.content.Attributes["osds"].Expr, map[string]bool{}
	var osds []inventory.OSD
	for i, item := range plain.AsValueSlice() {
		at := elementRange(expr, i)
		osd, diags := osdOf(item, at)
		if osd.Device != "" && seen[osd.Device] {
			diags = append(diags, diag.Error("Duplicate disk", fmt.Sprintf("The disk %q is already listed for this node.", osd.Device), at)...)
		}
		seen[osd.Device] = true
		l.report(diags)
		osds = append(osds, osd)
	}
	return osds
}

func osdOf(v cty.Value, at hcl.Range) (inventory.OSD, diag.List) {
	var osd inventory.OSD
	if t := v.Type(); v.IsNull() || !v.IsKnown() || (!t.IsObjectType() && !t.IsMapType()) {
		if !v.IsKnown() {
			return osd, nil
		}
		return osd, wrongType("An OSD", "an object such as { device = \"/dev/disk/by-id/…\" }", v, at)
	}
	texts := map[string]*string{"device": &osd.Device, "db_device": &osd.DBDevice, "wal_device": &osd.WALDevice, "class": &osd.Class, "wipe": &osd.Wipe}
	names := []string{"class", "db_device", "device", "wal_device", "wipe"}
	var diags diag.List
	for name, part := range v.AsValueMap() {
		into, isText := texts[name]
		if !isText {
			diags = append(diags, diag.Error(diag.Unknown("attribute"),
				fmt.Sprintf("An OSD has no attribute %q.%s", name, suggestion(name, names)), at)...)
			continue
		}
		converted, err := convert.Convert(part, cty.String)
		switch {
		case part.IsNull() || !part.IsKnown():
		case err != nil:
			diags = append(diags, wrongType(name, "a string", part, at)...)
		default:
			*into = converted.AsString()
		}
	}
	if osd.Device == "" && !diags.HasErrors() {
		diags = append(diags, diag.Error("Missing device", "An OSD needs a device, named by its path in /dev/disk/by-id.", at)...)
	}
	if osd.Wipe != "" && !inventory.WipeWord(osd.Wipe) {
		diags = append(diags, diag.Error("Invalid permission to wipe",
			fmt.Sprintf("The value of \"wipe\" must identify the current content of the disk, so that data written later is never erased. "+
				"If you omit \"wipe\", the plan "+
				"prints the value to use, such as wipe = \"ext4-3f9a1c2e\", not %q.", osd.Wipe), at)...)
	}
	for name, path := range map[string]string{"device": osd.Device, "db_device": osd.DBDevice, "wal_device": osd.WALDevice} {
		switch {
		case path == "":
		case !strings.HasPrefix(path, "/dev/"):
			diags = append(diags, diag.Error("Invalid device", fmt.Sprintf("%s must be a path in /dev, not %q.", name, path), at)...)
		case !strings.HasPrefix(path, "/dev/disk/by-"):
			diags = append(diags, diag.Warning("Unstable device name",
				fmt.Sprintf("%s is %q, which may refer to another disk after a reboot. Use its path in /dev/disk/by-id.", name, path), at)...)
		}
	}
	return osd, diags
}

// hostObject is what expressions see of a host, without what only the current host has.
func hostObject(h inventory.Host) cty.Value { return cty.ObjectVal(hostParts(h)) }

func hostParts(h inventory.Host) map[string]cty.Value {
	parts := map[string]cty.Value{
		"name": cty.StringVal(h.Name), "address": cty.StringVal(h.Address), "cluster": cty.NullVal(cty.String),
		"vars": cty.ObjectVal(h.Vars), "links": cty.ListValEmpty(cty.String), "osds": cty.ListValEmpty(osdType),
		"votes": cty.Zero, "id": cty.NullVal(cty.Number),
	}
	if h.Guest != nil {
		parts["address"] = cty.NullVal(cty.String)
	} else if h.Address == "" {
		parts["address"] = cty.UnknownVal(cty.String) // wrong, and reported; what uses it is not wrong too
	}
	n := h.Node
	if n == nil {
		return parts
	}
	parts["cluster"], parts["votes"] = cty.StringVal(h.Cluster), cty.NumberIntVal(int64(n.Votes))
	if n.ID != 0 {
		parts["id"] = cty.NumberIntVal(int64(n.ID))
	}
	if len(n.Links) > 0 {
		parts["links"] = cty.ListVal(valuesOf(n.Links, func(l inventory.Link) cty.Value { return cty.StringVal(l.Address.String()) }))
	}
	if len(n.OSDs) > 0 {
		parts["osds"] = cty.ListVal(valuesOf(n.OSDs, osdObject))
	}
	return parts
}

var osdType = osdObject(inventory.OSD{}).Type()

func osdObject(o inventory.OSD) cty.Value {
	return cty.ObjectVal(map[string]cty.Value{
		"device": cty.StringVal(o.Device), "db_device": textOrNull(o.DBDevice), "wal_device": textOrNull(o.WALDevice),
		"class": textOrNull(o.Class), "wipe": textOrNull(o.Wipe),
	})
}

func textOrNull(text string) cty.Value {
	if text == "" {
		return cty.NullVal(cty.String)
	}
	return cty.StringVal(text)
}

func valuesOf[T, V any](list []T, value func(T) V) []V {
	values := make([]V, len(list))
	for i, item := range list {
		values[i] = value(item)
	}
	return values
}

// checkHostKey says what is wrong with a line such as "ssh-ed25519 AAAA…", or "".
func checkHostKey(line string) string {
	fields := strings.Fields(line)
	if len(fields) < 2 {
		return `A host key consists of a type and a key, such as "ssh-ed25519 AAAA…". You can find it in /etc/ssh/ssh_host_ed25519_key.pub on the host.`
	}
	raw, err := base64.StdEncoding.DecodeString(fields[1])
	if err != nil || len(raw) < 4 {
		return "The second field of the host key is not valid Base64."
	}
	n := binary.BigEndian.Uint32(raw)
	if uint64(n) > uint64(len(raw)-4) || string(raw[4:4+n]) != fields[0] {
		return fmt.Sprintf("The key does not match its type %q. Is it truncated?", fields[0])
	}
	return ""
}
