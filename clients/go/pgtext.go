// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"regexp"
	"strings"
)

// ending matches the outline of a statement: its words in capitals, and the first byte of each other token.
var ending = regexp.MustCompile(`^(?:(COMMIT|END|ROLLBACK|ABORT) (?:WORK |TRANSACTION )?(?:AND (?:NO )?CHAIN )?$` +
	`|(PREPARE TRANSACTION) (?:U & )?['$] )`)

// findEnd returns the name of the first statement of PostgreSQL in the text that ends a transaction, or "".
//
// A driver's status shows such an end only afterwards, when the rest of the text may have committed. It does not show
// ROLLBACK AND CHAIN at all. Inside a transaction, no function or procedure can end it, so the text tells all.
func findEnd(text string) string {
	isInBody := false // of a function with BEGIN ATOMIC, whose END ends no transaction
	for mayEnd(text) {
		var outline string
		outline, text = readStatement(text)
		if isInBody {
			isInBody = outline != "END "
		} else if name := ending.FindStringSubmatch(outline); name != nil {
			return name[1] + name[2]
		} else if strings.HasPrefix(outline, "CREATE ") {
			isInBody = strings.Contains(outline, " BEGIN ATOMIC ") && !strings.HasSuffix(outline, " ATOMIC END ")
		}
	}
	return ""
}

// mayEnd saves the work for most texts. They have one statement, whose first letter settles the question.
func mayEnd(text string) bool {
	return text != "" && (!strings.Contains("SIUDWsiudw", text[:1]) || strings.Contains(text, ";"))
}

// readStatement returns the outline of the first statement, and the text after its semicolon.
func readStatement(text string) (outline, rest string) {
	var tokens strings.Builder
	for size := 0; text != "" && text[0] != ';'; text = text[size:] {
		switch {
		case text[0] <= ' ':
			size = 1
		case strings.HasPrefix(text, "--"):
			if size = strings.IndexAny(text, "\r\n"); size < 0 {
				size = len(text)
			}
		case strings.HasPrefix(text, "/*"):
			size = sizeOfComment(text)
		case strings.HasPrefix(text, "E'") || strings.HasPrefix(text, "e'"):
			size = sizeOfEscapeString(text)
			tokens.WriteString("' ")
		case isLetter(text[0]):
			size = sizeOfWord(text, true)
			tokens.WriteString(strings.ToUpper(text[:size]) + " ")
		default:
			size = sizeOfOther(text)
			tokens.WriteString(text[:1] + " ")
		}
	}
	return tokens.String(), strings.TrimPrefix(text, ";")
}

func isLetter(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || c > 127
}

func sizeOfWord(text string, takesDollar bool) (size int) {
	for ; size < len(text); size++ {
		if c := text[size]; !isLetter(c) && (c < '0' || c > '9') && (c != '$' || !takesDollar) {
			break
		}
	}
	return size
}

func sizeOfComment(text string) (size int) {
	for depth := 0; size < len(text) && (depth > 0 || size == 0); size++ {
		if strings.HasPrefix(text[size:], "/*") {
			depth, size = depth+1, size+1
		} else if strings.HasPrefix(text[size:], "*/") {
			depth, size = depth-1, size+1
		}
	}
	return size
}

func sizeOfEscapeString(text string) int {
	for at := len("E'"); at < len(text); at++ {
		if text[at] == '\\' || strings.HasPrefix(text[at:], "''") {
			at++
		} else if text[at] == '\'' {
			return at + 1
		}
	}
	return len(text)
}

// sizeOfOther takes a doubled quote for the end of one token, and the start of the next.
func sizeOfOther(text string) int {
	quote := text[:1]
	if quote == "$" {
		tag := 1 + sizeOfWord(text[1:], false)
		if !strings.HasPrefix(text[tag:], "$") {
			return 1
		}
		quote = text[:tag+1]
	} else if quote != "'" && quote != `"` {
		return 1
	}
	_, rest, _ := strings.Cut(text[len(quote):], quote)
	return len(text) - len(rest)
}
