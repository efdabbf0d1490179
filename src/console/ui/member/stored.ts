/** Keys for the browser's sessionStorage (token, user) and localStorage (separator). */
export const TOKEN = "holdfast-token";
export const USER = "holdfast-user";
export const SEPARATOR = "holdfast-separator";
