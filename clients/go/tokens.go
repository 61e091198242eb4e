// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"slices"
	"strings"
)

// A syntax has a server's rules for comments and quotes.
type syntax uint8

const (
	postgreSQL            syntax = iota
	postgreSQLWithEscapes        // standard_conforming_strings is off.
	mariaDB                      // and MySQL
)

type tokenKind uint8

const (
	tokenEnd       tokenKind = iota // a semicolon, or the end of the text
	tokenWord                       // a key word, or a name without quotes
	tokenName                       // a name in quotes
	tokenString                     // with its quotes
	tokenParameter                  // $1
	tokenVariable                   // @name or @@name, in MariaDB
	tokenOther                      // a number, or one byte
)

type token struct {
	kind tokenKind
	text string
}

// is compares a token with key words in capitals, or with symbols.
func (t token) is(words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool {
		return len(word) == len(t.text) && strings.EqualFold(word, t.text)
	})
}

func (t token) isName() bool { return t.kind == tokenWord || t.kind == tokenName }

// value returns a word with its ASCII letters in lower case, and a quoted token without its quotes.
func (t token) value() string {
	if t.kind == tokenWord || t.kind == tokenVariable {
		return strings.Map(lowerASCII, t.text)
	}
	if len(t.text) < 2 || !strings.Contains("'\"`", t.text[:1]) {
		return t.text
	}
	quote := t.text[:1]
	return strings.ReplaceAll(t.text[1:len(t.text)-1], quote+quote, quote)
}

func lowerASCII(r rune) rune {
	if r >= 'A' && r <= 'Z' {
		return r - 'A' + 'a'
	}
	return r
}

// A lexer splits SQL into tokens. A copy of it can look ahead.
type lexer struct {
	text   string
	at     int
	syntax syntax
}

func (l lexer) peek() token { return l.next() }

// take passes the next token if it is one of these words.
func (l *lexer) take(words ...string) bool {
	ahead := *l
	if !ahead.next().is(words...) {
		return false
	}
	*l = ahead
	return true
}

// next stays at the end of a statement. nextStatement passes it.
func (l *lexer) next() token {
	l.skipBlanks()
	rest := l.text[l.at:]
	if rest == "" || rest[0] == ';' {
		return token{}
	}
	kind, size := l.measure(rest)
	l.at += size
	return token{kind, rest[:size]}
}

// nextStatement goes to the first token of a statement that is not empty, and returns false if none follows.
func (l *lexer) nextStatement() bool {
	for l.skipBlanks(); l.at < len(l.text) && l.text[l.at] == ';'; l.skipBlanks() {
		l.at++
	}
	return l.at < len(l.text)
}

func (l *lexer) skipStatement() {
	for l.next().kind != tokenEnd {
	}
}

func (l *lexer) skipBlanks() {
	for l.at < len(l.text) {
		size := 0
		if c := l.text[l.at]; c <= ' ' {
			size = 1
		} else if c == '-' || c == '/' || c == '#' || c == '*' {
			size = l.sizeOfComment(l.text[l.at:])
		}
		if size == 0 {
			return
		}
		l.at += size
	}
}

func (l *lexer) sizeOfComment(text string) int {
	if l.syntax != mariaDB {
		if strings.HasPrefix(text, "--") {
			return sizeUpTo(text, "\r\n")
		}
		return sizeOfNestedComment(text)
	}

	switch {
	case text[0] == '#', strings.HasPrefix(text, "--") && (len(text) == 2 || text[2] <= ' '):
		return sizeUpTo(text, "\n")
	case strings.HasPrefix(text, "/*!"), strings.HasPrefix(text, "/*M!"): // The server runs what is inside.
		mark := strings.IndexByte(text, '!') + 1
		return mark + sizeOfNumber(text[mark:])
	case strings.HasPrefix(text, "*/") && !strings.HasPrefix(text, "*/*"):
		return len("*/")
	case strings.HasPrefix(text, "/*"):
		_, rest, _ := strings.Cut(text[len("/*"):], "*/")
		return len(text) - len(rest)
	}
	return 0
}

func (l *lexer) measure(text string) (tokenKind, int) {
	isPostgreSQL := l.syntax != mariaDB
	switch c := text[0]; {
	case isPostgreSQL && (c == 'E' || c == 'e') && strings.HasPrefix(text[1:], "'"):
		return tokenString, 1 + sizeOfEscapeString(text[1:])
	case isLetter(c):
		return tokenWord, sizeOfWord(text, true)
	case isDigit(c):
		return tokenOther, sizeOfNumber(text)
	case c == '\'' && l.syntax == postgreSQLWithEscapes:
		return tokenString, sizeOfEscapeString(text)
	case c == '\'', c == '"' && !isPostgreSQL:
		return tokenString, sizeOfQuoted(text, !isPostgreSQL)
	case c == '"', c == '`' && !isPostgreSQL:
		return tokenName, sizeOfQuoted(text, false)
	case c == '$' && isPostgreSQL:
		return measureDollar(text)
	case c == '@' && !isPostgreSQL:
		signs := len(text) - len(strings.TrimLeft(text, "@"))
		return tokenVariable, signs + sizeOfWord(text[signs:], true)
	}
	return tokenOther, 1
}

func measureDollar(text string) (tokenKind, int) {
	if digits := sizeOfNumber(text[1:]); digits > 0 {
		return tokenParameter, 1 + digits
	}
	tag := 1 + sizeOfWord(text[1:], false)
	if !strings.HasPrefix(text[tag:], "$") {
		return tokenOther, 1
	}
	_, rest, _ := strings.Cut(text[tag+1:], text[:tag+1])
	return tokenString, len(text) - len(rest)
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' || c == '_' || c > 127 }
func isDigit(c byte) bool  { return c >= '0' && c <= '9' }

func sizeOfNumber(text string) (size int) {
	for size < len(text) && isDigit(text[size]) {
		size++
	}
	return size
}

func sizeOfWord(text string, takesDollar bool) (size int) {
	for size < len(text) && (isLetter(text[size]) || isDigit(text[size]) || takesDollar && text[size] == '$') {
		size++
	}
	return size
}

func sizeUpTo(text, ends string) int {
	if size := strings.IndexAny(text, ends); size >= 0 {
		return size
	}
	return len(text)
}

func sizeOfNestedComment(text string) (size int) {
	if !strings.HasPrefix(text, "/*") {
		return 0
	}
	for depth := 0; size < len(text) && (depth > 0 || size == 0); size++ {
		if strings.HasPrefix(text[size:], "/*") {
			depth, size = depth+1, size+1
		} else if strings.HasPrefix(text[size:], "*/") {
			depth, size = depth-1, size+1
		}
	}
	return size
}

func sizeOfQuoted(text string, hasEscapes bool) int {
	quote := text[0]
	for at := 1; at < len(text); at++ {
		if c := text[at]; c == '\\' && hasEscapes || c == quote && at+1 < len(text) && text[at+1] == quote {
			at++
		} else if c == quote {
			return at + 1
		}
	}
	return len(text)
}

// sizeOfEscapeString includes the strings on the next lines, which PostgreSQL reads as parts of the first one.
func sizeOfEscapeString(text string) (size int) {
	for {
		size += sizeOfQuoted(text[size:], true)
		rest := text[size:]
		for rest != "" && (rest[0] <= ' ' || strings.HasPrefix(rest, "--")) {
			if rest[0] == '-' {
				rest = rest[sizeUpTo(rest, "\r\n"):]
			} else {
				rest = rest[1:]
			}
		}
		gap := text[size : len(text)-len(rest)]
		if !strings.HasPrefix(rest, "'") || !strings.ContainsAny(gap, "\r\n") {
			return size
		}
		size += len(gap)
	}
}
