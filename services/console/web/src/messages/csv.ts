// CSV has no types, so a spreadsheet guesses them. An apostrophe keeps it from taking text for something else.

/**
 * Where a formula could begin. A spreadsheet that separates cells at semicolons or tabs misreads the quotes, so each of
 * these and each line break may begin a cell. Apostrophes there are doubled, which lets a program undo the guard.
 */
const FORMULA = /(?<=^|[;\t\r\n])(?=(?:[^\S\t\r\n]|")*[=+\-@＝＋－＠]|')/g;

/** What may stand between the digits of a number, an amount of money, a date or a time. */
const NUMERIC_PARTS =
  /jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t(ember)?)?|oct(ober)?|nov(ember)?|dec(ember)?|[ap]m?\b|(?<=[\d.,])[et](?=[\d+-])|[\p{Nd}\p{Sc}\s.,:/%()+\-年月日时分秒]/giu;
const LONGEST_NUMBER = 400;

/** Whole numbers of up to 11 digits show as they are written. */
function wouldBeConverted(text: string) {
  if (/^(0|[1-9]\d{0,10})$/.test(text)) return false;
  if (/^\s*(true|false|#(n\/a|[a-z/0]+[!?]))\s*$/i.test(text)) return true;
  return text.length <= LONGEST_NUMBER && /\p{Nd}/u.test(text) && text.replace(NUMERIC_PARTS, "") === "";
}

function csvCell(text: string) {
  const guarded = text.replace(FORMULA, "'");
  const guard = !guarded.startsWith("'") && (/^[\t\r\n]/.test(text) || wouldBeConverted(text)) ? "'" : "";
  return `"${guard}${guarded.replaceAll('"', '""')}"`;
}

export const csvLine = (cells: string[]) => `${cells.map(csvCell).join(",")}\r\n`;
