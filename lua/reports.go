package lua

import (
	"context"
	"encoding/csv"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"github.com/charmbracelet/x/ansi"
)

// reportFormatFuncs are the functions that turn rows into text.
func reportFormatFuncs() []Func {
	format := func(name, doc string, write func([][]string) (string, error)) Func {
		return Func{
			Name: name, Doc: doc,
			Params: []Param{
				{Name: "rows", Type: typeList, Doc: "each row is a list of cells, or a table (such as a guest) with a field for each column. " +
					"A list in a cell is joined with spaces"},
				{Name: "columns", Type: typeTexts, Doc: "the column names"},
			},
			Returns: []Param{{Name: "text", Type: typeText, Doc: "a header and a line for each row, without a final newline"}},
			Errors:  "a cell is a secret or a function; the text is longer than 1 MiB",
			Example: `print(` + name + `(cluster():guests(), {"id", "name", "node", "tags"}))`,
			Call: func(_ context.Context, args []Value) ([]Value, error) {
				cells, err := grid(args[0].([]Value), args[1].([]string))
				if err != nil {
					return nil, err
				}
				text, err := write(cells)
				return []Value{strings.TrimSuffix(text, "\n")}, err
			},
		}
	}
	return []Func{
		format("report.table", "Formats rows as aligned columns.", alignedText),
		format("report.csv", "Formats rows as CSV. A cell that a spreadsheet would interpret as a formula gets a leading apostrophe.", csvText),
	}
}

// grid is the header and the cells of all rows.
func grid(rows []Value, columns []string) ([][]string, error) {
	all, total := [][]string{columns}, 0
	for i, row := range rows {
		named, isNamed := row.(map[string]Value)
		list, isList := row.([]Value)
		if !isNamed && !isList || len(list) > len(columns) {
			return nil, fmt.Errorf("row %d must be a table, or a list of up to %d cells", i+1, len(columns))
		}
		cells := make([]string, len(columns))
		for j, column := range columns {
			v, ok := named[column]
			if j < len(list) {
				v = list[j]
			} else if !ok {
				v = named[strconv.Itoa(j+1)] // a list with a nil in it
			}
			var err error
			if cells[j], err = cellText(v); err != nil {
				return nil, fmt.Errorf("row %d: %s: %w", i+1, column, err)
			}
			if total += len(cells[j]) + 1; total > maxText {
				return nil, errLongText
			}
		}
		all = append(all, cells)
	}
	return all, nil
}

func cellText(v Value) (string, error) {
	if h, ok := HostOf(v); ok {
		return h.Name(), nil
	}
	list, ok := asList(v)
	if !ok && v != nil {
		return Show(v), plain(v)
	}
	parts := make([]string, len(list))
	for i, item := range list {
		var err error
		if parts[i], err = cellText(item); err != nil {
			return "", err
		}
	}
	return strings.Join(parts, " "), nil
}

func alignedText(rows [][]string) (string, error) {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for j := range row {
			row[j] = strings.Join(strings.FieldsFunc(row[j], unicode.IsControl), " ")
			widths[j] = max(widths[j], ansi.StringWidth(row[j]))
		}
	}
	var text strings.Builder
	for _, row := range rows {
		for j := range row {
			row[j] += strings.Repeat(" ", widths[j]-ansi.StringWidth(row[j]))
		}
		text.WriteString(strings.TrimRight(strings.Join(row, "  "), " ") + "\n")
		if text.Len() > maxText {
			return "", errLongText
		}
		clear(row) // the padding may be large
	}
	return text.String(), nil
}

func csvText(rows [][]string) (string, error) {
	for _, row := range rows {
		for j, text := range row {
			_, err := strconv.ParseFloat(text, 64)
			isNumber := err == nil // such as -5
			startsLikeFormula := len(text) > 1 && strings.ContainsAny(text[:1], "=+-@\t\r")
			if startsLikeFormula && !isNumber {
				row[j] = "'" + text
			}
		}
	}
	var text strings.Builder
	err := csv.NewWriter(&text).WriteAll(rows)
	return text.String(), err
}

// reportDeliveryFuncs returns the Lua functions report.save and notify.
func reportDeliveryFuncs(env Environment) []Func {
	const rules = " Secrets are masked. `--check` only lists the action. `pxrun test` prints the text instead. Only available in runbooks."
	return []Func{
		{
			Name: "report.save", Doc: "Replaces a file on the machine that runs pxrun, atomically. A new file is readable by its owner only." + rules,
			Params: []Param{
				{Name: "path", Type: typeText, Doc: "a path inside `reports/CLUSTER` in the state folder (for `pxrun run`, inside the working directory). " +
					"The file extension must be a report format: .csv, .txt, .json, .html, …"},
				{Name: "text", Type: typeText, Doc: "the content; a final newline is added if missing"},
			},
			Errors: "the path is not allowed; the file cannot be written", Example: `report.save("guests.csv", report.csv(cluster():guests(), {"id", "name"}))`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				if env.SaveReport == nil {
					return nil, errNoRunbook
				}
				return nil, env.SaveReport(ctx, args[0].(string), strings.TrimSuffix(args[1].(string), "\n")+"\n")
			},
		},
		{
			Name: "notify", Doc: "Sends a message to the `notify` blocks that subscribe to `attention`, or warns if there are none. An undelivered message is queued, with a warning." + rules,
			Params: []Param{
				{Name: "subject", Type: typeText, Doc: "one line"},
				{Name: "body", Type: typeText, Optional: true, Default: "", Doc: "the details"},
				optionsParam(Param{Name: "to", Type: typeTexts, Optional: true, Default: []string{}, Doc: "send the message to these `notify` blocks instead"}),
			},
			Errors: "a named block does not exist", Example: `notify("2 guests have no backup", "web1, web2")`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				if env.Notify == nil {
					return nil, errNoRunbook
				}
				return nil, env.Notify(ctx, args[0].(string), args[1].(string), args[2].(map[string]Value)["to"].([]string))
			},
		},
	}
}
