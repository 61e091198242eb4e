module txcoord

go 1.19
