# cmake -DFROM=FILE -DTO=FILE -P AsLiteral.cmake: writes the bytes of a file as a string literal of C++.
file(READ ${FROM} digits HEX)
string(REGEX REPLACE "(..)" "\\\\x\\1" escaped ${digits})
file(WRITE ${TO} "\"${escaped}\"\n")
