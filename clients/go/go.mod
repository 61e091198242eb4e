module txcoord

go 1.27
