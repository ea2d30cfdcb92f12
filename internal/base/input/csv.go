package input

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// CSV reads a table whose first row names the columns. It takes what spreadsheets save: commas, semicolons or tabs, a first
// line such as "sep=;", and empty rows and unnamed empty columns, which are dropped. Cells are returned as written.
func CSV(raw []byte) (columns []string, rows [][]string, err error) {
	text, err := Text(raw)
	if err != nil {
		return nil, nil, err
	}
	reader := csvReader(string(text))
	for {
		row, err := reader.Read()
		switch {
		case errors.Is(err, io.EOF) && columns == nil:
			return nil, nil, errors.New("missing header line")
		case errors.Is(err, io.EOF):
			return nameColumns(columns, rows)
		case err != nil:
			return nil, nil, err
		}
		switch line, _ := reader.FieldPos(0); {
		case strings.TrimSpace(strings.Join(row, "")) == "":
		case columns == nil:
			columns = row
		case len(row) != len(columns):
			return nil, nil, fmt.Errorf("line %d has %d fields and the header has %d; the first line must name the columns, and a value that contains %q needs quotes", line, len(row), len(columns), reader.Comma)
		case len(row) > 1 && slices.Equal(row, columns):
			return nil, nil, fmt.Errorf("line %d repeats the header; remove it", line)
		default:
			rows = append(rows, row)
		}
	}
}

var quotedCell = lazy.Compile(`"[^"]*"`)

// csvReader takes the separator from the first line that is not blank.
func csvReader(text string) *csv.Reader {
	header, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	comma := ','
	if named, ok := strings.CutPrefix(header, "sep="); ok && len(named) == 1 {
		comma, text = rune(named[0]), strings.Replace(text, header, "", 1)
	} else {
		header = quotedCell.ReplaceAllString(header, "")
		for _, candidate := range ",;\t|" {
			if strings.ContainsRune(header, candidate) {
				comma = candidate
				break
			}
		}
	}
	reader := csv.NewReader(strings.NewReader(text))
	reader.Comma, reader.FieldsPerRecord = comma, -1
	reader.TrimLeadingSpace = comma != '\t' && strings.Contains(header, string(comma)+" ") // typed as "name, address"
	return reader
}

// nameColumns checks the names and drops the columns that have neither a name nor a value.
func nameColumns(header []string, rows [][]string) (columns []string, kept [][]string, _ error) {
	kept, seen := make([][]string, len(rows)), map[string]bool{}
	for i, name := range header {
		switch name = strings.TrimSpace(name); {
		case name == "" && !slices.ContainsFunc(rows, func(row []string) bool { return row[i] != "" }):
			continue
		case name == "" && i > 0: // the first may be an index
			return nil, nil, fmt.Errorf("column %d has no name; the first line must name the columns, so remove any title above that line", i+1)
		case seen[name]:
			return nil, nil, fmt.Errorf("duplicate column name %q", name)
		}
		columns, seen[name] = append(columns, name), true
		for j, row := range rows {
			kept[j] = append(kept[j], row[i])
		}
	}
	return columns, kept, nil
}
