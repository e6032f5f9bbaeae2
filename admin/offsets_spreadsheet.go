package admin

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Any consumer chooses its group's name, and a spreadsheet runs a cell such as =1+1 as a formula. An apostrophe before
// the name keeps it text. A name may begin with an apostrophe itself, so a header tells such a file from an exact one.
const (
	textMark           = "'"
	escapedGroupHeader = "escaped group"
)

// SpreadsheetOptions say what WriteSpreadsheet writes.
type SpreadsheetOptions struct {
	// WithGroups puts the group before each row.
	WithGroups bool
}

// WriteSpreadsheet writes a CSV in which no name is a formula, and returns the names that it has escaped for that.
// If there are none, Kafka's tool reads the file too.
func (s *SavedOffsets) WriteSpreadsheet(w io.Writer, o SpreadsheetOptions) (escaped []string, _ error) {
	rows := s.rows(o.WithGroups)
	for _, row := range rows {
		for _, cell := range row {
			if isFormula(cell) {
				escaped = append(escaped, cell)
			}
		}
	}
	for _, row := range rows {
		for i, cell := range row {
			if isFormula(cell) || (len(escaped) > 0 && strings.HasPrefix(cell, textMark)) {
				row[i] = textMark + cell
			}
		}
	}
	if len(escaped) > 0 && o.WithGroups {
		rows = slices.Insert(rows, 0, []string{escapedGroupHeader, "topic", "partition", "offset"})
	}
	slices.Sort(escaped)
	return slices.Compact(escaped), writeRows(w, rows)
}

func writeRows(w io.Writer, rows [][]string) error {
	out := bufio.NewWriter(w)
	for _, row := range rows {
		for i, cell := range row {
			row[i] = quoteCell(cell)
		}
		fmt.Fprintln(out, strings.Join(row, ","))
	}
	return out.Flush()
}

// readUnconvertedCSV reads rows with groups in just the form that writeRows gives them, and reports whether the
// whole text has that form. No program has converted such a file, so every byte of a name counts. The packages
// textfile and csv would change or refuse carriage returns, zero bytes and byte order marks.
func readUnconvertedCSV(text string, into *offsetCollector) bool {
	for text != "" {
		group := firstCell(text)
		rest, isExact := strings.CutPrefix(text, quoteCell(group)+",")
		line, rest, _ := strings.Cut(rest, "\n")
		if !isExact || strings.Count(line, ",") != 2 || strings.Contains(line, "\r") {
			return false
		}
		if into.addRow(append([]string{group}, strings.Split(line, ",")...)) != nil {
			return false
		}
		text = rest
	}
	return true
}

// firstCell returns the unquoted text before the first comma that is outside quotes, or "" if there is none.
func firstCell(text string) string {
	inQuotes := false
	for i, c := range text {
		if c == '"' {
			inQuotes = !inQuotes
		} else if c == ',' && !inQuotes {
			return strings.ReplaceAll(strings.TrimSuffix(strings.TrimPrefix(text[:i], `"`), `"`), `""`, `"`)
		}
	}
	return ""
}

// isFormula skips what a spreadsheet may trim, and includes the full-width signs, which some locales convert.
func isFormula(cell string) bool {
	rest := strings.TrimLeftFunc(cell, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsGraphic(r) })
	return strings.IndexAny(rest, "=+-@＝＋－＠") == 0
}

// quoteCell also quotes the separators of other locales, which package csv leaves bare. A formula could follow them.
// A bare byte order mark would be taken for the file's, and bare bytes that are not UTF-8 for a wrong encoding.
func quoteCell(cell string) string {
	if strings.ContainsAny(cell, ",;\t\"\r\n\ufeff") || strings.IndexFunc(cell, unicode.IsSpace) == 0 || !utf8.ValidString(cell) {
		return `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
	}
	return cell
}

// unescapeTopic needs no header, because a topic's name has no apostrophe.
func unescapeTopic(cell string) string {
	if name, isMarked := strings.CutPrefix(cell, textMark); isMarked && isFormula(name) {
		return name
	}
	return cell
}

// unescapeGroups runs after all rows are read, because sorting in a spreadsheet may have moved the header.
func (c *offsetCollector) unescapeGroups() error {
	seen := make(map[string]bool)
	for i := range c.saved.Groups {
		g := &c.saved.Groups[i]
		if name, isMarked := strings.CutPrefix(g.ID, textMark); isMarked && (isFormula(name) || strings.HasPrefix(name, textMark)) {
			g.ID = name
		}
		if seen[g.ID] {
			return fmt.Errorf("the group %q has rows with and without the apostrophe that keeps it text", g.ID)
		}
		seen[g.ID] = true
	}
	return nil
}
