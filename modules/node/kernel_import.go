package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/zclconf/go-cty/cty"
)

// Existing implements object.Source. The task has no IDs: every node has settings, so they are never an undeclared object.
func (kernelModule) Existing(ctx context.Context, node string, conn transport.Conn) ([]object.Declared, error) {
	s, err := readKernel(ctx, conn, kernel.Want{})
	if err != nil {
		return nil, err
	}
	own, left := s.Own()
	task := object.Declared{Name: "kernel", Args: kernelArguments(own)}
	if len(left) > 0 {
		task.Notes = []string{fmt.Sprintf("these settings were not imported from %s, because they are inactive or too complex: %s", node, strings.Join(left, ", "))}
	}
	return []object.Declared{task}, nil
}

func kernelArguments(own kernel.Values) (args []object.Arg) {
	values, lists, options := map[string]cty.Value{}, map[string][]cty.Value{}, map[string]map[string]cty.Value{}
	menu := map[string]cty.Value{}
	for _, k := range own.Sorted() {
		name, parameter, _ := strings.Cut(k.Name, ".")
		switch bytes, err := strconv.ParseInt(own[k], 10, 64); {
		case k.Kind == kernel.Argument:
			for argument := range strings.FieldsSeq(own[k]) {
				lists["arguments"] = append(lists["arguments"], cty.StringVal(argument))
			}
		case k.Kind == kernel.Menu:
			menu[k.Name] = cty.StringVal(own[k])
		case k.Kind == kernel.Pin:
			values["pin"] = cty.StringVal(own[k])
		case k.Kind != kernel.Option:
			lists[k.Kind] = append(lists[k.Kind], cty.StringVal(name))
		case (k == kernel.ARCMax || k == kernel.ARCMin) && err == nil && bytes > 0 && bytes%(1<<20) == 0:
			values[parameter] = cty.StringVal(fmt.Sprintf("%dMiB", bytes>>20))
		case options[name] == nil:
			options[name] = map[string]cty.Value{parameter: cty.StringVal(own[k])}
		default:
			options[name][parameter] = cty.StringVal(own[k])
		}
	}
	for name, list := range lists {
		values[name] = cty.TupleVal(list)
	}
	modules := map[string]cty.Value{}
	for name, set := range options {
		modules[name] = cty.ObjectVal(set)
	}
	if len(menu) > 0 {
		values["grub_menu"] = cty.ObjectVal(menu)
	}
	if len(modules) > 0 {
		values["module_options"] = cty.ObjectVal(modules)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		args = append(args, object.Arg{Name: name, Value: values[name]})
	}
	return args
}
