module txcoord/txgorm

go 1.27

// These are the oldest versions that work, so that a program keeps its own.
require (
	gorm.io/gorm v1.25.0
	txcoord v0.7.0
)

require (
	github.com/jinzhu/inflection v1.0.0 // indirect
	github.com/jinzhu/now v1.1.5 // indirect
)

replace txcoord => ../
